"""Watches of keys and locks."""

import json
from collections.abc import AsyncGenerator
from contextlib import closing

from ._gateways import Config
from ._request import Request
from ._stream import Staleness, Stream
from ._values import Change, Data, Holder, Json, to_change, to_holder


class AsyncWatch:
    """A position in the changes of a range. It has a connection only during a loop over it, so it needs no closing.

    The loop gets each change once, in lists of whole transactions, and outlasts any outage. After CompactedError, call
    `list_and_watch` again. Only one loop may run at a time. A later loop goes on where the earlier one stopped.
    """

    def __init__(self, config: Config, query: Json, position: str, staleness: Staleness) -> None:
        self._config, self._query, self._staleness = config, query, staleness
        self.position = position
        """After the changes that were last yielded. Save it to resume in another process."""

    @property
    def is_stale(self) -> bool:
        """True during an outage, which a loop over the watch notices within 45 s."""
        return self._staleness.is_stale

    async def __aiter__(self) -> AsyncGenerator[list[Change]]:
        with closing(self._open()) as stream:
            while True:
                changes, self.position = await next_changes(stream)
                if changes:
                    yield changes

    def _open(self) -> Stream:
        request = Request.get("watch", self._query, {"last-event-id": self.position})
        return Stream(self._config, request, self._staleness)


async def next_changes(stream: Stream) -> tuple[list[Change], str]:
    """Also returns the position after them. A heartbeat has no changes."""
    event = await stream.next()
    return [to_change(change) for change in json.loads(event.data.decode()).get("changes", ())], event.id


class Holders(Stream):
    def __init__(self, config: Config, name: Data) -> None:
        super().__init__(config, Request.on_key("GET", "watch-lock", name), Staleness(f"the observer of {name!r}"))
        self._holder: Holder | None = Holder("", -1)

    async def next_holder(self) -> Holder | None:
        while True:
            event = await self.next()
            if event.name == "holder" and (holder := to_holder(json.loads(event.data))) != self._holder:
                self._holder = holder
                return holder
