"""Server-sent events."""

from dataclasses import dataclass


@dataclass
class Event:
    name: str = ""
    id: str = ""
    data: bytes = b""


class EventParser:
    """Returns only complete events, so a broken stream yields neither data without its id nor the reverse."""

    def __init__(self) -> None:
        self._line = bytearray()
        self._event = Event()

    def feed(self, chunk: bytes) -> list[Event]:
        events = []
        *ends, rest = chunk.split(b"\n")
        for end in ends:
            line, self._line = bytes(self._line + end).rstrip(b"\r"), bytearray()
            name, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if not line and self._event.name:
                events.append(self._event)
                self._event = Event()
            elif name == b"event":
                self._event.name = value.decode(errors="replace")
            elif name == b"id":
                self._event.id = value.decode(errors="replace")
            elif name == b"data":
                self._event.data = value
        self._line += rest
        return events
