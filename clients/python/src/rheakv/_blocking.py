"""The blocking client. It runs the asyncio client on a thread of its own, which also renews the leases."""

import asyncio
import functools
import os
import threading
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from typing import Any, Concatenate, Literal, ParamSpec, Self, TypeVar, overload

from ._client import AsyncClient, Update, pages
from ._errors import RheaError
from ._lease import L, LiveKey, Lock, acquire, write_live_key
from ._request import Request
from ._values import Change, Data, Entry, Holder, KeyEntry
from ._watch import AsyncWatch

P = ParamSpec("P")
T = TypeVar("T")
U = TypeVar("U")


class _Runner:
    """An event loop on a daemon thread, with its client."""

    def __init__(self, client: AsyncClient) -> None:
        self.client, self.pid = client, os.getpid()
        self._mutex = threading.RLock()
        self._is_closed = False
        self._loop: asyncio.AbstractEventLoop | None = None

    def _submit(self, call: Coroutine[Any, Any, T]) -> Future[T]:
        with self._mutex:
            if self._is_closed or self.pid != os.getpid():
                call.close()
                raise RheaError("CLOSED", "the client is closed" if self._is_closed else "the process has forked")
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                self._thread = threading.Thread(target=self._loop.run_forever, name="rheakv", daemon=True)
                self._thread.start()
                # Also ends the thread of a client that is dropped without being closed.
                self._stop = weakref.finalize(self, self._loop.call_soon_threadsafe, self._loop.stop)
                self._stop.atexit = False
            return asyncio.run_coroutine_threadsafe(call, self._loop)

    def run(self, call: Coroutine[Any, Any, T]) -> T:
        future = self._submit(call)
        try:
            return future.result()
        finally:
            future.cancel()  # after a KeyboardInterrupt

    def iterate(self, items: AsyncGenerator[T]) -> Generator[T]:
        async def step() -> tuple[T] | None:
            with suppress(StopAsyncIteration):
                return (await anext(items),)
            return None

        async def stop() -> None:
            with suppress(RuntimeError):  # a step that was cancelled is still running, and closes it
                await items.aclose()

        try:
            while found := self.run(step()):
                yield found[0]
        except BaseException:
            # Not waited for, because the garbage collector may run this on any thread.
            with suppress(RheaError):
                self._submit(stop())
            raise

    @contextmanager
    def hold(self, lease: L) -> Iterator[L]:
        """Renewals start only here, so a lease that an interrupt has abandoned expires."""
        try:
            self.run(lease._start())
            yield lease
        finally:
            try:
                loss = self.run(lease._release())
            except RheaError as closed:
                loss = closed
        if loss is not None:
            raise loss

    def close(self) -> None:
        async def finish() -> None:
            await self.client.close()
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
            await asyncio.get_running_loop().shutdown_asyncgens()

        with self._mutex:
            loop = None if self._is_closed or self.pid != os.getpid() else self._loop
            self._is_closed = True
        if loop is not None:
            asyncio.run_coroutine_threadsafe(finish(), loop).result()
            self._stop()
            self._thread.join()
            loop.close()


def _converting(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]], convert: Callable[[_Runner, T], U]
) -> Callable[Concatenate["Client", P], U]:
    @functools.wraps(method)
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> U:
        runner = self._runner()
        return convert(runner, runner.run(method(runner.client, *args, **kwargs)))

    return call


def _blocking(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate["Client", P], T]:
    return _converting(method, lambda _, result: result)


class Watch:
    """An AsyncWatch for `for` loops."""

    def __init__(self, runner: _Runner, watch: AsyncWatch) -> None:
        self._runner, self._watch = runner, watch
        self.position = watch.position
        """After the changes that were last yielded. Save it to resume in another process."""

    def __iter__(self) -> Generator[list[Change]]:
        self._watch.position = self.position  # an interrupt may have dropped changes on their way to this thread
        try:
            for changes in self._runner.iterate(self._watch.__aiter__()):
                self.position = self._watch.position
                yield changes
        except RheaError:
            self.position = self._watch.position  # it also advances without changes
            raise


class Client:
    """The calls of AsyncClient, as blocking ones. Threads may share it, and so may the children of a fork.

    A block cannot be cancelled when its lease is lost. Test `held` or call `wait_lost` in it.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        credentials_dir: str | os.PathLike[str] | None = None,
        timeout: float = 30,
    ) -> None:
        """Takes the arguments of AsyncClient."""
        self._connect = functools.partial(AsyncClient, endpoints, credentials_dir=credentials_dir, timeout=timeout)
        # A child keeps its parent's runner, because destroying that would close connections that the parent uses.
        self._runners = {os.getpid(): _Runner(self._connect())}

    def _runner(self) -> _Runner:
        return self._runners.get(os.getpid()) or self._runners.setdefault(os.getpid(), _Runner(self._connect()))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends all calls, watches and leases with the code CLOSED. Locks and live keys are left to expire."""
        self._runner().close()

    get = _blocking(AsyncClient.get)
    put = _blocking(AsyncClient.put)
    delete = _blocking(AsyncClient.delete)
    delete_prefix = _blocking(AsyncClient.delete_prefix)
    sequence = _blocking(AsyncClient.sequence)
    transaction = _blocking(AsyncClient.transaction)
    list_for_transaction = _blocking(AsyncClient.list_for_transaction)
    holder = _blocking(AsyncClient.holder)
    watch = _converting(AsyncClient.watch, Watch)
    list_and_watch = _converting(AsyncClient.list_and_watch, lambda runner, got: (got[0], Watch(runner, got[1])))

    def update(self, key: Data, change: Callable[[bytes | None], Data], *, timeout: float | None = None) -> Entry:
        """See AsyncClient.update."""
        runner = self._runner()
        update = Update(runner.client, key, timeout)
        while True:
            if entry := runner.run(update.write(change(runner.run(update.read())))):
                return entry

    @overload
    def list(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        keys_only: Literal[False] = False,
        reverse: bool = False,
        timeout: float | None = None,
    ) -> Generator[Entry]: ...

    @overload
    def list(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        keys_only: bool,
        reverse: bool = False,
        timeout: float | None = None,
    ) -> Generator[Entry | KeyEntry]: ...

    def list(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        keys_only: bool = False,
        reverse: bool = False,
        timeout: float | None = None,
    ) -> Generator[Entry | KeyEntry]:
        """See AsyncClient.list."""
        runner = self._runner()
        request = Request.on_range("kv", prefix, start, end, keysOnly=keys_only, reverse=reverse)
        for entries in runner.iterate(pages(runner.client._gateways, request, timeout)):
            yield from map(KeyEntry.of, entries) if keys_only else entries

    @contextmanager
    def keep_alive(
        self, key: Data, value: Data, *, ttl: float, if_absent: bool = False, timeout: float | None = None
    ) -> Iterator[LiveKey]:
        """See AsyncClient.keep_alive. If the key was lost, the block raises LeaseLostError when it ends."""
        runner = self._runner()
        written = runner.run(write_live_key(runner.client._gateways, key, value, ttl, if_absent, timeout))
        with runner.hold(written) as live:
            yield live

    @contextmanager
    def lock(self, name: Data, *, ttl: float, holder: Data = "", wait: float | None = None) -> Iterator[Lock]:
        """See AsyncClient.lock. If the lock was lost, the block raises LeaseLostError when it ends."""
        runner = self._runner()
        with runner.hold(runner.run(acquire(runner.client._gateways, name, ttl, holder, wait))) as lock:
            yield lock

    def observe(self, name: Data) -> Generator[Holder | None]:
        """See AsyncClient.observe."""
        runner = self._runner()
        return runner.iterate(runner.client.observe(name))
