"""Limits, caches, outages and tracing."""

import asyncio
from contextlib import contextmanager
from datetime import date, datetime
from queue import SimpleQueue
from unittest import mock

from support import LONG, URL, Case, until

from rheakv import AsyncClient, Client, ConditionFailedError, Entry, RheaError


class ReadTest(Case):
    def test_lists_up_to_a_limit(self):
        keys = [f"{self.key}/{number}" for number in range(1000, 2200)]
        for at in range(0, len(keys), 100):
            self.kv.transaction(puts=dict.fromkeys(keys[at : at + 100], "v"))
        for limit in (1, 1001, 5000):
            self.assertEqual([entry.key for entry in self.kv.list(self.key, limit=limit)], keys[:limit])
        self.assertRaises(ValueError, list, self.kv.list(self.key, limit=0))

    def test_refuses_a_time_without_a_zone(self):
        naive = datetime.fromisoformat("2027-01-05T14:00:00")
        self.assertRaisesRegex(ValueError, "no time zone", self.kv.get_at, self.key, naive)
        self.assertRaisesRegex(ValueError, "no time zone", list, self.kv.list_at(self.key, naive))
        for at in (None, 1799157600, "2027-01-05T14:00:00Z", date(2027, 1, 5)):
            self.assertRaises(TypeError, self.kv.get_at, self.key, at)

    def test_traces_each_call_once_with_its_key_and_error(self):
        calls = []

        @contextmanager
        def trace(*call):
            try:
                yield
                calls.append(call)
            except RheaError as error:
                calls.append((*call, error.code))
                raise

        with Client(URL, trace=trace) as kv, kv.lock(self.key.encode(), ttl=LONG):
            kv.update(self.key, lambda _: "secret")
            self.assertRaises(ConditionFailedError, kv.put, self.key, "secret", if_absent=True)
        key = self.key
        self.assertEqual(calls, [("lock", key), ("update", key), ("put", key, "CONDITION_FAILED"), ("release", key)])

    def test_sends_the_traceparent_of_each_call_unless_it_would_break_the_request(self):
        valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        given = iter([valid, None, f"{valid} 0\nDELETE /v1/kv/k 0", "é", valid])
        with Client(self.link.url, traceparent=lambda: next(given)) as kv:
            for _ in range(4):
                kv.put(self.key, "v")
            kv.get(self.key)
        self.assertEqual((self.link.count(b"traceparent:"), self.link.count(valid.encode())), (2, 2))


class CacheTest(Case):
    def test_follows_whole_transactions_until_it_is_closed(self):
        a, b, updates = f"{self.key}/a", f"{self.key}/b", SimpleQueue()
        version = self.kv.put(b, "1", ttl=LONG)
        with self.kv.cache(self.key, on_change=lambda keys: updates.put((keys, cache.entries()))) as cache:
            self.assertEqual((cache.get(a), cache.get(b), cache.is_stale), (None, Entry(b, b"1", version), False))
            (version,) = self.kv.transaction(deletes=[b], puts={a: "2"}).versions
            self.assertEqual(updates.get(timeout=60), ([a, b], [Entry(a, b"2", version)]))
            self.assertRaisesRegex(ValueError, "outside", cache.get, "other")
        self.assertRaisesRegex(RheaError, "CLOSED", cache.get, a)
        self.assertTrue(cache.is_stale)

    @mock.patch("rheakv._stream.STALE_AFTER", 0.05)
    def test_says_that_it_is_stale_during_an_outage_and_catches_up(self):
        reports, kv = SimpleQueue(), self.enterContext(Client(self.link.url))
        kv.put(self.key, "old")
        cache = kv.cache(self.key, on_stale=reports.put, on_recovered=lambda: reports.put(None))
        self.link.is_down = True
        until(lambda: not self.link.open and cache.is_stale)
        self.kv.put(self.key, "new")
        self.assertEqual((reports.get().code, cache.get(self.key).value), ("UNAVAILABLE", b"old"))
        self.link.is_down = False
        self.assertIsNone(reports.get(timeout=60))
        until(lambda: cache.get(self.key).value == b"new" and not cache.is_stale)

    @mock.patch("rheakv._stream.IDLE_LIMIT", 0.1)
    def test_a_watch_reports_a_gateway_that_has_fallen_silent(self):
        watch = self.enterContext(Client(self.link.url)).watch(self.key, on_stale=mock.Mock(side_effect=EOFError))
        self.assertRaises(EOFError, list, watch)
        self.assertTrue(watch.is_stale)

    def test_ends_when_a_callback_fails(self):
        errors = SimpleQueue()
        cache = self.kv.cache(self.key, on_change=lambda keys: 1 / 0, on_error=errors.put)
        self.kv.put(self.key, "")
        self.assertIsInstance(errors.get(timeout=60).__cause__, ZeroDivisionError)
        self.assertRaisesRegex(RheaError, "ZeroDivisionError", cache.entries)

    def test_refuses_a_callback_that_nothing_would_await(self):
        self.assertRaises(TypeError, self.kv.cache, self.key, on_change=asyncio.sleep)

    def test_lists_again_in_a_later_event_loop_and_reports_the_difference(self):
        kv, updates = AsyncClient(URL), asyncio.Queue()
        self.kv.transaction(puts={f"{self.key}/gone": "", f"{self.key}/same": ""})
        cache = asyncio.run(kv.cache(self.key, on_change=updates.put_nowait))
        self.kv.transaction(deletes=[f"{self.key}/gone"], puts={f"{self.key}/new": ""})
        self.assertTrue(cache.is_stale)

        async def main():
            async with kv:
                self.assertTrue(cache.is_stale)
                return await updates.get()

        self.assertEqual(asyncio.run(main()), [f"{self.key}/gone", f"{self.key}/new"])
