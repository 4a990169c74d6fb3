import os
import random
import unittest

from rheakv._events import Event, EventParser


class EventParserTest(unittest.TestCase):
    def test_a_truncated_stream_yields_exactly_its_complete_events(self):
        seed = int(os.environ.get("SEED", random.randrange(2**32)))
        rng = random.Random(seed)
        for _ in range(500):
            stream, events, newline = b"", [], rng.choice(["\n", "\r\n"])
            for i in range(5):
                data = "{" + "".join(rng.choices(["a", " ", ":", "\u2028", "\x85", "id: x"], k=rng.randrange(6)))
                stream += f": comment\n\nevent: changes\ndata: {data}\nid: p{i}\n\n".replace("\n", newline).encode()
                events.append((len(stream), Event("changes", f"p{i}", data.encode())))
            cut, size = rng.randrange(len(stream) + 1), rng.randrange(1, 100)
            parser = EventParser()
            got = [event for at in range(0, cut, size) for event in parser.feed(stream[:cut][at : at + size])]
            self.assertEqual(got, [event for end, event in events if end <= cut], f"SEED={seed}")
