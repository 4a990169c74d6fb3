"""Concurrent calls share requests, and yet each has its own result, deadline and cancellation."""

import asyncio
import random
import unittest
from concurrent.futures import ThreadPoolExecutor

import anyio
from support import LONG, SEED, URL, Case, until

from rheakv import AsyncClient, Client, ConditionFailedError, OutcomeUnknownError, RheaError


class ThreadsTest(Case):
    def test_each_thread_gets_its_own_results(self):
        def work(number):
            key = f"{self.key}/{number}"
            return (kv.put(key, key), key.encode()) == ((entry := kv.get(key)).version, entry.value)

        with Client(self.link.url) as kv, ThreadPoolExecutor(32) as threads:
            self.assertTrue(all(threads.map(work, range(200))))
        self.assertLess(self.link.count(b"HTTP/1.1"), 400)

    def test_a_waiter_that_is_cancelled_by_the_end_of_its_loop_releases_its_grant(self):
        self.link.hold = lambda request: self.link.accepted == 1

        async def main():
            waiter = asyncio.create_task(AsyncClient(self.link.url).lock(self.key, ttl=LONG).__aenter__())
            await asyncio.to_thread(until, lambda: self.kv.holder(self.key))
            self.assertFalse(waiter.done())

        asyncio.run(main())
        until(lambda: self.kv.holder(self.key) is None)

    def test_a_program_that_is_cancelled_releases_its_lock_before_it_exits(self):
        self.program("""
            async def main():
                async with rheakv.AsyncClient(URL).lock(KEY, ttl=3600):
                    asyncio.current_task().cancel()
            with contextlib.suppress(asyncio.CancelledError): asyncio.run(main())""")
        self.assertIsNone(self.kv.holder(self.key))


class TasksTest(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.client = await self.enterAsyncContext(AsyncClient(self.link.url))

    async def until(self, condition):
        return await asyncio.to_thread(until, condition)

    async def test_a_refused_call_fails_alone(self):
        puts = [("", {}), ("", {"if_version": "v1-0"}), ("x" * (12 << 20), {}), ("", {})]
        calls = (self.client.put(self.key, value, **options) for value, options in puts)
        results = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual([type(each) for each in results], [str, ConditionFailedError, RheaError, str])

    async def test_others_read_on_when_the_sender_of_their_batch_leaves(self):
        self.link.hold = lambda _: True
        take = [asyncio.create_task(self.client.sequence(self.key, timeout=each)) for each in (LONG, 0.5, LONG)]
        with self.assertRaises(OutcomeUnknownError):
            await take[1]
        take[0].cancel()
        await asyncio.wait(take[:1])
        self.link.hold = lambda _: False
        self.assertIn((await take[2]).start, range(3))
        self.assertEqual(self.link.count(b"POST /v1/batch"), 1)

    async def test_thousands_of_calls_and_hundreds_of_lists_share_few_connections(self):
        await asyncio.gather(*(self.client.get(self.key) for _ in range(2000)))
        await asyncio.gather(*(self.client.list_for_transaction(self.key) for _ in range(200)))
        self.assertLess(self.link.accepted, 64)

    async def test_waiters_for_one_lock_share_few_connections_and_outlast_those_that_give_up(self):
        order = []

        async def work(number):
            async with self.client.lock(self.key, ttl=LONG, wait=0.01 if number % 3 == 0 else None):
                order.append(number)

        with self.kv.lock(self.key, ttl=LONG):
            waiters = [asyncio.create_task(work(number)) for number in range(90)]
            await asyncio.wait(waiters[::3])
        await asyncio.gather(*waiters, return_exceptions=True)
        self.assertEqual(sorted(order), [number for number in range(90) if number % 3])
        self.assertLess(self.link.accepted, 30)

    async def test_cancelled_calls_leave_no_connection_and_disturb_no_other_call(self):
        rng, key = random.Random(SEED), f"{self.key}/other"
        for number in range(100):
            call, other = (asyncio.create_task(self.client.sequence(name)) for name in (self.key, key))
            for _ in range(rng.randrange(8)):
                await asyncio.sleep(0)
            call.cancel()
            self.assertEqual((await other).start, number, f"SEED={SEED}")
        await self.until(lambda: len(self.link.open) <= 2)

    async def test_releases_in_a_cancel_scope_which_also_cancels_the_release(self):
        async with AsyncClient(URL) as kv:
            with anyio.CancelScope() as scope:
                async with kv.lock(self.key, ttl=LONG), kv.keep_alive(self.key, "", ttl=LONG):
                    scope.cancel()
                    await asyncio.Future()
        await self.until(lambda: (self.kv.holder(self.key), self.kv.get(self.key)) == (None, None))

    async def test_removes_a_claim_that_crossed_its_cancellation(self):
        self.link.hold = lambda _: self.link.accepted == 1
        claim = asyncio.create_task(self.client.keep_alive(self.key, "", ttl=LONG, if_absent=True).__aenter__())
        await self.until(lambda: self.kv.get(self.key))
        claim.cancel()
        await self.until(lambda: self.kv.get(self.key) is None)
