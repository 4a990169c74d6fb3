import random
import unittest

from support import SEED

from rheakv import Entry
from rheakv._events import Event, EventParser
from rheakv._pages import HEAD, parse_page
from rheakv._request import ResultParser
from rheakv._sessions import WINDOW, Sessions


class EventParserTest(unittest.TestCase):
    def test_a_truncated_stream_yields_exactly_its_complete_events(self):
        rng = random.Random(SEED)
        for _ in range(500):
            stream, events, newline = b"", [], rng.choice(["\n", "\r\n"])
            for i in range(5):
                data = "{" + "".join(rng.choices(["a", " ", ":", "\u2028", "\x85", "id: x"], k=rng.randrange(6)))
                stream += f": comment\n\nevent: changes\ndata: {data}\nid: p{i}\n\n".replace("\n", newline).encode()
                events.append((len(stream), Event("changes", f"p{i}", data.encode())))
            cut, size = rng.randrange(len(stream) + 1), rng.randrange(1, 100)
            parser = EventParser()
            got = [event for at in range(0, cut, size) for event in parser.feed(stream[:cut][at : at + size])]
            self.assertEqual(got, [event for end, event in events if end <= cut], f"SEED={SEED}")


class ResultParserTest(unittest.TestCase):
    def test_a_truncated_response_yields_exactly_its_complete_results(self):
        rng = random.Random(SEED)
        for _ in range(500):
            stream, results = b"", []
            for index in rng.sample(range(5), 5):
                body = b"".join(rng.choices([b"\n", b"0 200 0\n", b"\xff"], k=rng.randrange(4)))
                stream += b"\n" * rng.randrange(3)
                stream += b"%d 200 %d etag:a:b\n%b" % (index, len(body), body)
                results.append((len(stream), (index, 200, {"etag": "a:b"}, body)))
            cut, size, parser = rng.randrange(len(stream) + 1), rng.randrange(1, 50), ResultParser()
            got = [each for at in range(0, cut, size) for each in parser.feed(stream[:cut][at : at + size], 0)]
            got = [(index, reply.status, reply.headers, reply.body) for index, reply in got]
            self.assertEqual(got, [result for end, result in results if end <= cut], f"SEED={SEED}")

    def test_refuses_what_is_not_a_result(self):
        for line in (b"0 200\n", b"0 200 -1\n", b"0 ok 0\n", b"0 200 0 etag\n", b"\xff 200 0\n"):
            self.assertRaises(ValueError, ResultParser().feed, line, 0)


class PageTest(unittest.TestCase):
    def test_reads_any_bytes_and_refuses_half_an_entry(self):
        rng = random.Random(SEED)
        for _ in range(500):
            key, value, ttl = rng.randbytes(rng.randrange(1, 9)), rng.randbytes(rng.randrange(9)), rng.randrange(3)
            entry = HEAD.pack(len(key), len(value), 4, ttl * 1000) + key + value + b"v1-2"
            expected = Entry(key.decode("utf-8", "surrogateescape"), value, "v1-2", ttl or None)
            self.assertEqual(parse_page(b"{}\n" + entry * 2), ([expected] * 2, {}), f"SEED={SEED}")
            self.assertRaises(ValueError, parse_page, b"{}\n" + entry[: rng.randrange(1, len(entry))])


class SessionsTest(unittest.TestCase):
    def test_lowest_is_the_oldest_open_write_of_a_session_and_stays_within_the_window(self):
        rng, sessions = random.Random(SEED), Sessions()
        stuck, writes = sessions.begin(0, 1), []
        for _ in range(3 * WINDOW):
            writes.append(new := sessions.begin(0, 1))
            lowest = min(each.number for each in [stuck, *writes] if each.session is new.session)
            self.assertEqual(str(new), f"{new.session.id},{new.number},{lowest},1", f"SEED={SEED}")
            self.assertLess(new.number - lowest, WINDOW)
            if len(writes) > 5:
                ended = writes.pop(rng.randrange(6))
                ended.session.end(ended.number)

    def test_a_slow_write_gets_no_more_company(self):
        sessions = Sessions()
        self.assertIsNot(sessions.begin(0, 1).session, sessions.begin(2, 1).session)
