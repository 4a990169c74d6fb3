"""All that differs between the two clients: how to wait, and how to work in the background.

The rest of the package is written once, as coroutines that await only a Runtime. Those of Threads block instead of
suspending, so `run` takes them to their end on the caller's thread, without an event loop.

Names from socket, select and threading are looked up at each use, because gevent may replace them after the import.
"""

import asyncio
import contextvars
import os
import select
import socket
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

Work = Callable[[], Coroutine[Any, Any, None]]

# time.monotonic stops while Linux or macOS is suspended, but leases go on expiring. These clocks count that time.
if sys.platform == "linux":
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "darwin":
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)
else:
    now = time.monotonic

LONGEST_WAIT = 3600.0


class Signal(Protocol):
    """Wakes one waiter, from any thread. A wait can end early, so the waiter checks its condition again."""

    def set(self) -> None: ...

    async def wait(self, seconds: float) -> None: ...


class Runtime(Protocol):
    def scope(self) -> Any:
        """Callers with the same scope can wait for each other."""

    def signal(self) -> Signal: ...

    async def poll(self, sock: socket.socket, to_write: bool, seconds: float) -> None:
        """Waits until the socket is ready, or for this time."""

    async def gather(self) -> None:
        """Lets the callers that are ready make their calls."""

    def spawn(self, work: Work) -> bool:
        """Returns False if nothing can run in the background any more, as when the program exits."""


def is_ready(sock: socket.socket, to_write: bool, seconds: float = 0) -> bool:
    if not hasattr(select, "poll"):  # select takes only the first 1,024 files on Unix
        return any(select.select([] if to_write else [sock], [sock] if to_write else [], [sock], seconds))
    poll = select.poll()
    poll.register(sock, select.POLLOUT if to_write else select.POLLIN)
    return bool(poll.poll(seconds * 1000))


def run[T](coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    coroutine.close()
    raise TypeError("a blocking Client cannot await: use AsyncClient")


class _ThreadSignal:
    """A bare lock, because threading.Event can deadlock with a signal handler or a finalizer."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def set(self) -> None:
        with suppress(RuntimeError):  # it is set already
            self._lock.release()

    async def wait(self, seconds: float) -> None:
        self._lock.acquire(timeout=min(max(seconds, 0), LONGEST_WAIT))


class Threads:
    def scope(self) -> Any:
        return self

    def signal(self) -> Signal:
        return _ThreadSignal()

    async def poll(self, sock: socket.socket, to_write: bool, seconds: float) -> None:
        is_ready(sock, to_write, min(max(seconds, 0), LONGEST_WAIT))

    async def gather(self) -> None:
        pass

    def spawn(self, work: Work) -> bool:
        if sys.is_finalizing():  # start() would wait for ever
            return False
        try:
            threading.Thread(target=lambda: run(work()), name="rheakv", daemon=True).start()
        except RuntimeError:
            return False
        return True


class _LoopSignal:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()
        self._future: asyncio.Future[None] = self._loop.create_future()

    def set(self) -> None:
        try:
            if threading.get_ident() != self._thread:
                self._loop.call_soon_threadsafe(self._wake)
            else:
                self._wake()
        except RuntimeError:  # the loop is closed, so nobody waits
            return

    def _wake(self) -> None:
        if not self._future.done():
            self._future.set_result(None)

    async def wait(self, seconds: float) -> None:
        timer = self._loop.call_later(min(seconds, LONGEST_WAIT), self._wake)
        try:
            await self._future
        finally:
            timer.cancel()
            self._future = self._loop.create_future()


class Asyncio:
    """A loop knows a socket only during a wait for it, so connections outlive loops, and a fork inherits no readers."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    def scope(self) -> Any:
        return asyncio.get_running_loop()

    def signal(self) -> Signal:
        return _LoopSignal()

    async def poll(self, sock: socket.socket, to_write: bool, seconds: float) -> None:
        loop, signal, fd, pid = asyncio.get_running_loop(), _LoopSignal(), sock.fileno(), os.getpid()
        try:
            (loop.add_writer if to_write else loop.add_reader)(fd, signal.set)
        except NotImplementedError:  # the default loop of Windows
            await asyncio.sleep(0 if is_ready(sock, to_write) else min(seconds, 0.005))
            return
        try:
            await signal.wait(seconds)
        finally:
            if pid == os.getpid():  # a child shares the loop's epoll instance with its parent
                (loop.remove_writer if to_write else loop.remove_reader)(fd)

    async def gather(self) -> None:
        await asyncio.sleep(0)

    def spawn(self, work: Work) -> bool:
        task = asyncio.get_running_loop().create_task(work(), name="rheakv", context=contextvars.Context())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return True


THREADS, ASYNCIO = Threads(), Asyncio()
