"""The clients in forks, under gevent, at exit, in finalizers and with wrong clocks."""

import asyncio
import gc
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from support import LONG, URL, Case

from rheakv import AsyncClient, Client, LeaseLostError, UnavailableError


class ForkTest(Case):
    def test_children_use_neither_the_connection_nor_the_session_of_their_parent(self):
        printed = self.program("""
            loop, other = asyncio.new_event_loop(), rheakv.AsyncClient(URL)
            take = lambda: (kv.sequence(KEY).start, loop.run_until_complete(other.sequence(KEY)).start)
            take()
            for _ in range(4):
                if os.fork() == 0:
                    os.write(1, b"%d %d " % take())
                    os._exit(0)
            for _ in range(4): os.wait()
            print(*take())""")
        self.assertEqual(sorted(map(int, printed)), list(range(2, 12)))

    def test_a_child_neither_holds_nor_releases_the_lock_of_its_parent(self):
        printed = self.program("""
            with kv.lock(KEY, ttl=3600) as lock:
                if os.fork() == 0:
                    print(lock.held)
                    sys.exit()
                os.wait()
                print(lock.held, kv.holder(KEY).token == lock.token)""")
        self.assertEqual(printed, ["False", "True", "True"])

    def test_a_watch_and_a_cache_go_on_in_both_processes(self):
        printed = self.program("""
            changed, changes = threading.Semaphore(0), iter(kv.watch(KEY))
            cache = kv.cache(KEY, on_change=lambda keys: changed.release())
            kv.put(KEY, "1"); next(changes); changed.acquire()
            if child := os.fork(): os.wait()
            else: kv.put(KEY, "2"); assert cache.is_stale
            changed.acquire()
            print(next(changes)[0].value, cache.get(KEY).value)""")
        self.assertEqual(printed, ["b'2'"] * 4)


class ExitTest(Case):
    def test_works_after_the_main_thread_and_in_an_exit_handler(self):
        printed = self.program("""
            def work():
                threading.main_thread().join()
                rheakv.Client(URL).put(KEY, "thread")
                print(asyncio.run(rheakv.AsyncClient(URL).get(KEY)).value)
            threading.Thread(target=work).start()
            atexit.register(lambda: print(kv.get(KEY).value))""")
        self.assertEqual(printed, ["b'thread'"] * 2)

    def test_exits_with_an_open_block_a_finalizer_and_busy_daemon_threads(self):
        self.program("""
            def work():
                with contextlib.suppress(rheakv.RheaError):
                    while True: kv.get(KEY)
            for _ in range(4): threading.Thread(target=work, daemon=True).start()
            class Settings:
                def __del__(self, kv=kv, key=KEY): kv.delete(key); kv.close()
            kv.put(KEY, "")
            sys.modules["held"] = module = type(sys)("held")
            module.settings, stack = Settings(), contextlib.ExitStack()
            del module
            stack.enter_context(kv.keep_alive(KEY + "/live", "", ttl=3600))""")
        self.assertIsNone(self.kv.get(self.key))


class ThreadTest(Case):
    def test_calls_start_no_thread(self):
        before = set(threading.enumerate())
        self.kv.put(self.key, "")
        self.assertEqual(set(threading.enumerate()) - before, set())

    def test_a_collected_generator_releases_its_lock_in_the_middle_of_any_call(self):
        kv = self.kv

        class Export:
            def __init__(self, name):
                self.rows = self.read(name)

            def read(self, name):
                with kv.lock(name, ttl=LONG):
                    yield

        self.addCleanup(gc.set_threshold, *gc.get_threshold())
        for number in range(1, 40):
            gc.disable()
            next(Export(f"{self.key}/{number}").rows)
            gc.set_threshold(gc.get_count()[0] + number)
            gc.enable()
            kv.put(self.key, "")
        gc.collect()
        self.assertEqual([kv.holder(f"{self.key}/{number}") for number in range(1, 40)], [None] * 39)

    def test_a_signal_handler_can_call_and_interrupt_at_any_moment(self):
        printed = self.program("""
            import random, warnings
            numbers, is_armed = [], False
            def handle(*_):
                if is_armed:
                    numbers.append(kv.sequence(KEY).start)
                    raise KeyboardInterrupt
            def work():
                for _ in range(100): numbers.append(kv.sequence(KEY).start)
            signal.signal(signal.SIGALRM, handle)
            sys.unraisablehook = lambda _: None  # an interrupt can hit a finalizer
            warnings.filterwarnings("ignore", "coroutine .* was never awaited")  # or come before a first step
            threads = [threading.Thread(target=work) for _ in range(3)]
            for thread in threads: thread.start()
            for _ in range(60):
                with contextlib.suppress(KeyboardInterrupt):
                    try:
                        is_armed = True
                        signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-5, 2e-3))
                        numbers.append(kv.sequence(KEY).start)
                    finally: is_armed = False
                signal.setitimer(signal.ITIMER_REAL, 0)
            for thread in threads: thread.join()
            print(len(numbers) >= 360, len(set(numbers)) == len(numbers))""")
        self.assertEqual(printed, ["True", "True"])

    def test_works_under_gevent_outside_any_event_loop(self):
        patch = "from gevent import monkey; monkey.patch_all()"
        for first, then in ((patch, ""), ("", patch.replace("()", "(ssl=False)"))):
            code = """
                import gevent
                with kv.lock(KEY, ttl=3600):
                    waiter = gevent.spawn(lambda: rheakv.Client(URL).lock(KEY, ttl=0.1).__enter__())
                    calls = [gevent.spawn(kv.sequence, KEY) for _ in range(50)]
                    print(len({call.get().start for call in calls}), waiter.ready(), asyncio._get_running_loop())
                print(waiter.get().token > 0)"""
            self.assertEqual(self.program(f"{' ' * 16}{then}{code}", first), ["50", "False", "None", "True"])

    def test_an_asyncio_client_serves_later_and_concurrent_event_loops(self):
        kv = AsyncClient(self.link.url)
        self.addCleanup(lambda: asyncio.run(kv.close()))
        self.assertEqual([asyncio.run(kv.sequence(self.key)).start for _ in range(3)], [0, 1, 2])
        self.assertEqual(self.link.accepted, 1)
        with ThreadPoolExecutor(4) as threads:
            taken = threads.map(lambda _: asyncio.run(kv.sequence(self.key)).start, range(3, 40))
            self.assertEqual(sorted(taken), list(range(3, 40)))

    def test_works_on_a_loop_that_cannot_watch_sockets(self):
        async def main():
            with mock.patch.object(asyncio.get_running_loop(), "add_reader", side_effect=NotImplementedError):
                async with AsyncClient(URL) as kv:
                    return await kv.put(self.key, "")

        self.assertEqual(asyncio.run(main()), self.kv.get(self.key).version)


class ClockTest(Case):
    def test_writes_with_a_clock_that_is_wrong(self):
        for seconds in (90, -43_200, 30 * 86_400, -time.time()):
            with mock.patch("time.time_ns", return_value=int((time.time() + seconds) * 1e9)), Client(URL) as kv:
                self.assertEqual(kv.put(self.key, ""), kv.get(self.key).version)

    def test_keeps_a_lock_when_the_wall_clock_is_set(self):
        with self.kv.lock(self.key, ttl=LONG) as lock, mock.patch("time.time", return_value=time.time() + 2 * LONG):
            self.assertTrue(lock.held)

    def test_loses_a_lock_while_the_monotonic_clock_stands_as_in_a_suspension(self):
        self.link.hold = lambda request: b"PUT /v1/locks" in request
        with (
            mock.patch("time.monotonic", return_value=0),
            self.assertRaises(LeaseLostError),
            Client(self.link.url) as kv,
            kv.lock(self.key, ttl=1) as lock,
            self.kv.lock(self.key, ttl=LONG),
        ):
            self.assertFalse(lock.held)

    def test_meets_its_deadline_while_a_name_lookup_hangs(self):
        done = threading.Event()
        self.addCleanup(done.set)

        def look_up(host, port, family, kind, protocol=0, flags=0):
            if not flags & socket.AI_NUMERICHOST:
                done.wait()
            raise socket.gaierror

        with mock.patch("socket.getaddrinfo", look_up), Client("http://localhost:1") as kv:
            self.assertRaises(UnavailableError, kv.put, self.key, "", timeout=0.05)
