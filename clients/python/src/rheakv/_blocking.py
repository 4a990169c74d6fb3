"""The blocking client. It runs the asyncio client's coroutines on the caller's thread, where they never suspend."""

import functools
import os
from collections.abc import Callable, Coroutine, Generator, Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from typing import Any, Concatenate, Literal, Self, overload

from ._client import AsyncClient
from ._gateways import Trace, Traceparent
from ._lease import Lease, release
from ._locks import LiveKey, Lock
from ._runtime import THREADS, run
from ._values import Change, Data, Entry, Holder, KeyEntry
from ._watch import AsyncWatch, Holders, next_changes


class _OnThreads(AsyncClient):
    _runtime = THREADS


def _converting[**P, T, U](
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]], convert: Callable[[T], U]
) -> Callable[Concatenate[Client, P], U]:
    @functools.wraps(method)
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return convert(run(method(self._client, *args, **kwargs)))

    return call


def _blocking[**P, T](
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    return _converting(method, lambda result: result)


class Watch:
    """An AsyncWatch for `for` loops."""

    def __init__(self, watch: AsyncWatch) -> None:
        self._watch = watch
        self.position = watch.position
        """After the changes that were last yielded. Save it to resume in another process."""

    @property
    def is_stale(self) -> bool:
        """See AsyncWatch.is_stale."""
        return self._watch.is_stale

    def __iter__(self) -> Generator[list[Change]]:
        self._watch.position = self.position
        with closing(self._watch._open()) as stream:
            while True:
                changes, self.position = run(next_changes(stream))
                if changes:
                    yield changes


class Client:
    """The calls of AsyncClient, as blocking ones. Threads may share it, and so may the children of a fork.

    Calls run on the caller's thread or greenlet. Only a lease or a cache has a thread of its own.

    A block cannot be cancelled when its lease is lost. Test `held` or call `wait_lost` in it.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        credentials_dir: str | os.PathLike[str] | None = None,
        token_file: str | os.PathLike[str] | None = None,
        user: str | None = None,
        timeout: float = 30,
        trace: Trace | None = None,
        traceparent: Traceparent | None = None,
    ) -> None:
        """Takes the arguments of AsyncClient."""
        self._client = _OnThreads(
            endpoints,
            credentials_dir=credentials_dir,
            token_file=token_file,
            user=user,
            timeout=timeout,
            trace=trace,
            traceparent=traceparent,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _blocking(AsyncClient.close)
    get = _blocking(AsyncClient.get)
    put = _blocking(AsyncClient.put)
    delete = _blocking(AsyncClient.delete)
    delete_prefix = _blocking(AsyncClient.delete_prefix)
    sequence = _blocking(AsyncClient.sequence)
    transaction = _blocking(AsyncClient.transaction)
    list_for_transaction = _blocking(AsyncClient.list_for_transaction)
    history = _blocking(AsyncClient.history)
    get_at = _blocking(AsyncClient.get_at)
    holder = _blocking(AsyncClient.holder)
    cache = _blocking(AsyncClient.cache)
    watch = _converting(AsyncClient.watch, Watch)
    list_and_watch = _converting(AsyncClient.list_and_watch, lambda got: (got[0], Watch(got[1])))

    def update(self, key: Data, change: Callable[[bytes | None], Data], *, timeout: float | None = None) -> Entry:
        """See AsyncClient.update."""
        return run(self._client.update(key, change, timeout=timeout))

    @overload
    def list(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        keys_only: Literal[False] = False,
        reverse: bool = False,
        limit: int | None = None,
        stale: bool = False,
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
        limit: int | None = None,
        stale: bool = False,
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
        limit: int | None = None,
        stale: bool = False,
        timeout: float | None = None,
    ) -> Generator[Entry | KeyEntry]:
        """See AsyncClient.list."""
        pages = self._client._pages(prefix, start, end, keys_only, reverse, limit, stale)
        while pages.has_more:
            entries = run(self._client._read_page(pages, prefix, timeout))
            yield from map(KeyEntry.of, entries) if keys_only else entries

    def list_at(
        self,
        prefix: Data,
        at: datetime,
        *,
        start: Data = "",
        end: Data = "",
        limit: int | None = None,
        timeout: float | None = None,
    ) -> Generator[Entry]:
        """See AsyncClient.list_at."""
        pages = self._client._pages_at(prefix, at, start, end, limit)
        while pages.has_more:
            yield from run(self._client._read_page(pages, prefix, timeout))

    @contextmanager
    def keep_alive(
        self, key: Data, value: Data, *, ttl: float, if_absent: bool = False, timeout: float | None = None
    ) -> Iterator[LiveKey]:
        """See AsyncClient.keep_alive. If the key was lost, the block raises LeaseLostError when it ends."""
        yield from self._hold(run(self._client._write_live_key(key, value, ttl, if_absent, timeout)))

    @contextmanager
    def lock(self, name: Data, *, ttl: float, holder: Data = "", wait: float | None = None) -> Iterator[Lock]:
        """See AsyncClient.lock. If the lock was lost, the block raises LeaseLostError when it ends."""
        yield from self._hold(run(self._client._acquire(name, ttl, holder, wait)))

    def _hold[L: Lease](self, lease: L) -> Iterator[L]:
        """Renewals start only here, so a lease that an interrupt has abandoned expires."""
        try:
            lease._start()
            yield lease
        finally:
            loss = run(release(self._client._config, lease))
        if loss is not None:
            raise loss

    def observe(self, name: Data) -> Generator[Holder | None]:
        """See AsyncClient.observe."""
        with closing(Holders(self._client._config, name)) as holders:
            while True:
                yield run(holders.next_holder())
