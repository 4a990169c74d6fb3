"""The asyncio client. The blocking one runs the same coroutines, with another Runtime."""

import inspect
import os
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from datetime import datetime
from itertools import count
from typing import Literal, Self, overload

from ._cache import Cache
from ._errors import ConditionFailedError, RheaError
from ._gateways import Config, Trace, Traceparent, backoff
from ._history import KeyVersion, to_key_version, to_rfc3339
from ._lease import hold
from ._locks import LiveKey, Lock, acquire, write_live_key
from ._pages import Pages, list_all
from ._request import Reply, Request
from ._runtime import ASYNCIO, Runtime, now
from ._stream import Staleness, Stream, refuse_coroutines
from ._values import (
    ANY_VERSION,
    Check,
    Data,
    Entry,
    Holder,
    KeyEntry,
    Put,
    TransactionResult,
    from_put,
    require,
    to_bytes,
    to_entry,
    to_expiry,
    to_field,
    to_holder,
    to_list,
    to_range,
    to_text,
)
from ._watch import AsyncWatch, Holders

DELETE_PREFIX_LIMIT = 300.0
"""Stores remember a deletion of a prefix only for a time."""

Entries = list[Entry]
Versions = list[KeyVersion]
Keys = list[str]
"""Inside a client's class, `list` is its method."""


class AsyncClient:
    """A client for asyncio. Any tasks and event loops may share it, and so may the children of a fork.

    All times are in seconds. Concurrent calls are sent together, and each has its own result and timeout. A write that
    is cancelled may still be applied. To be told, pass `timeout` instead.
    """

    _runtime: Runtime = ASYNCIO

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
        """Checks the arguments. It does not connect.

        `endpoints` are the URLs of gateways or load balancers. The client uses one until it fails, and then the next.
        Default: the URLs in RHEA_ENDPOINTS, or else those in the file endpoints of `credentials_dir`.

        `credentials_dir` holds any of the files ca.crt, token, and tls.crt with tls.key. They are read again as they
        rotate, and used only with https. Default: RHEA_CREDENTIALS_DIR, or else /var/run/rhea, if it exists.
        Without ca.crt, the system's CAs apply.

        `token_file` has a token to log in with, such as a CI job's, and is read again when it changes. It needs https.
        Default: RHEA_TOKEN_FILE, or else the file token of `credentials_dir`.

        `user` is the user that a token acts as: NAME.NAMESPACE of a RheaUser. Default: RHEA_USER.

        `timeout` is the default limit of a call with all its retries, but not of a wait for a lock or for changes.

        `trace` gets the name of each call and its key or prefix, and returns a context manager that the call runs in.
        Each page of a list is a call, and the block of a lock or live key ends with the call "release".

        `traceparent` is called inside that context manager, and returns the call's W3C traceparent or None. A store
        logs it if the call is slow.
        """
        self._config = Config(self._runtime, endpoints, credentials_dir, timeout, trace, traceparent, token_file, user)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends all calls, watches and leases with the code CLOSED. Locks and live keys are left to expire."""
        await self._config.gateways.close()

    async def _send(self, operation: str, key: Data, request: Request, timeout: float | None) -> Reply:
        with self._config.trace(operation, key):
            return await self._config.gateways.send(request, self._config.deadline(timeout))

    async def _find(self, request: Request, deadline: float) -> Reply | None:
        try:
            return await self._config.gateways.send(request, deadline)
        except RheaError as error:
            if error.code == "NOT_FOUND":
                return None
            raise

    async def get(self, key: Data, *, stale: bool = False, timeout: float | None = None) -> Entry | None:
        """Reads a key linearizably, and returns None if it does not exist.

        With `stale`, any replica answers, also without a quorum, and its value may be of any age.
        """
        with self._config.trace("get", key):
            request = Request.on_key("GET", "kv", key, stale=stale or None)
            if (got := await self._find(request, self._config.deadline(timeout))) is None:
                return None
        ttl = int(got.headers["rhea-ttl-ms"]) / 1000 if "rhea-ttl-ms" in got.headers else None
        return Entry(to_text(to_bytes(key)), got.body, got.version, ttl)

    async def put(
        self,
        key: Data,
        value: Data,
        *,
        ttl: float | None = None,
        keep_ttl: bool | None = None,
        if_version: str | ANY_VERSION | None = ANY_VERSION,
        if_absent: bool = False,
        timeout: float | None = None,
    ) -> str:
        """Writes a key and returns its new version.

        Without `ttl` the key becomes permanent, but with `if_version` it keeps its expiry. `keep_ttl=False` makes it
        permanent in any case. `keep_ttl=True` keeps the expiry, and fails with the code NOT_FOUND for an absent key.

        Raises ConditionFailedError unless `if_version` and `if_absent` hold. `if_version=None` requires that the key
        does not exist.
        """
        request = Request.on_key("PUT", "kv", key, **to_expiry(ttl, keep_ttl))
        request.body = to_bytes(value)
        return (await self._send("put", key, request.only_if(if_version, if_absent), timeout)).version

    async def delete(
        self, key: Data, *, if_version: str | ANY_VERSION | None = ANY_VERSION, timeout: float | None = None
    ) -> None:
        """Removes a key, if it exists. Raises ConditionFailedError unless `if_version` holds, as in `put`."""
        await self._send("delete", key, Request.on_key("DELETE", "kv", key).only_if(if_version), timeout)

    async def delete_prefix(self, prefix: Data, *, timeout: float | None = None) -> None:
        """Removes all keys with a prefix, which must not be empty. It is atomic only within each region.

        Its timeout is at most five minutes.
        """
        if not to_bytes(prefix):
            raise RheaError("INVALID_ARGUMENT", "the prefix is empty, which would delete every key")
        seconds = min(self._config.deadline(timeout) - now(), DELETE_PREFIX_LIMIT)
        request = Request.post("delete-prefix", to_field("prefix", prefix))
        request.headers["user"] = ""  # stores deduplicate it for one user only, so it must not be repeated as another
        await self._send("delete_prefix", prefix, request, seconds)

    async def update(
        self, key: Data, change: Callable[[bytes | None], Data | Awaitable[Data]], *, timeout: float | None = None
    ) -> Entry:
        """Replaces a key's value with the result of `change`, and keeps its expiry.

        `change` gets None if the key does not exist. It is called again if somebody else writes first.
        """
        deadline, conflicts = self._config.deadline(timeout), count()
        with self._config.trace("update", key):
            while True:
                old = await self._find(Request.on_key("GET", "kv", key), deadline)
                value = change(None if old is None else old.body)
                request = Request.on_key("PUT", "kv", key, keepTtl=None if old is None else True)
                request.only_if(None if old is None else old.version)
                request.body = to_bytes(await value if inspect.isawaitable(value) else value)
                try:
                    written = await self._config.gateways.send(request, deadline)
                    return Entry(to_text(to_bytes(key)), request.body, written.version)
                except ConditionFailedError:
                    await self._config.gateways.sleep(min(backoff(next(conflicts)) / 4, deadline - now()))

    async def sequence(self, name: Data, count: int = 1, *, timeout: float | None = None) -> range:
        """Takes numbers that no other caller gets. A sequence begins at 0.

        It ends at 2^53 - 1, and the error has the code SEQUENCE_EXHAUSTED if fewer numbers are left.
        """
        request = Request.on_key("POST", "sequences", name, step=require("count", count, int))
        block = (await self._send("sequence", name, request, timeout)).json
        if block["end"] - block["start"] != count:  # during a rolling upgrade, a store answers with what is left
            raise RheaError("SEQUENCE_EXHAUSTED", f"sequence {name!r} has fewer than {count} numbers left")
        return range(block["start"], block["end"])

    async def transaction(
        self,
        *,
        checks: Iterable[Check] = (),
        gets: Iterable[Data] = (),
        deletes: Iterable[Data] = (),
        puts: Mapping[str, Data] | Iterable[Put] = (),
        timeout: float | None = None,
    ) -> TransactionResult:
        """Applies all of it atomically, across regions too, or raises ConditionFailedError if a check does not hold.

        Gets see the state before the writes, and deletes come before puts.
        """
        writes = [Put(key, value) for key, value in puts.items()] if isinstance(puts, Mapping) else puts
        body = {
            "checks": [require("a check", check, Check).fields for check in to_list("checks", checks)],
            "gets": [to_field("key", key) for key in to_list("gets", gets)],
            "deletes": [to_field("key", key) for key in to_list("deletes", deletes)],
            "puts": [from_put(require("a put", put, Put)) for put in to_list("puts", writes)],
        }
        result = (await self._send("transaction", "", Request.post("txn", body), timeout)).json
        found = [None if got.get("absent") else to_entry(got) for got in result["gets"]]
        return TransactionResult(found, [put.get("version", "") for put in result["puts"]])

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
    ) -> AsyncGenerator[Entry]: ...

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
    ) -> AsyncGenerator[Entry | KeyEntry]: ...

    async def list(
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
    ) -> AsyncGenerator[Entry | KeyEntry]:
        """Yields the entries with `prefix`, from `start` and below `end`, as they were at one instant.

        It reads page by page, and `timeout` applies to each. It raises CompactedError if the snapshot has expired, as
        it may when a page takes the caller over a minute.

        It ends after `limit` entries. With `stale`, pages are read as in `get`, and do not show one instant.
        """
        pages = self._pages(prefix, start, end, keys_only, reverse, limit, stale)
        while pages.has_more:
            for entry in await self._read_page(pages, prefix, timeout):
                yield KeyEntry.of(entry) if keys_only else entry

    def _pages(
        self, prefix: Data, start: Data, end: Data, keys_only: bool, reverse: bool, limit: int | None, stale: bool
    ) -> Pages:
        query = to_range(prefix, start, end) | {"keysOnly": keys_only, "reverse": reverse, "stale": stale or None}
        return Pages(self._config, query, limit)

    async def _read_page(self, pages: Pages, prefix: Data, timeout: float | None) -> Entries:
        with self._config.trace("list", prefix):
            return await pages.read(self._config.deadline(timeout))

    async def history(self, key: Data, *, timeout: float | None = None) -> Versions:
        """Returns a key's versions, newest first, also if the key was deleted.

        Raises HistoryUnavailableError if no history is kept for the key.
        """
        got = await self._send("history", key, Request.on_key("GET", "history", key), timeout)
        return [to_key_version(version) for version in got.json["versions"]]

    async def get_at(self, key: Data, at: datetime, *, timeout: float | None = None) -> Entry | None:
        """Reads a key as it was at a time, which must have a zone. The entry has an empty version and no TTL.

        Returns None if the key did not exist then, and raises HistoryUnavailableError if that is not known.
        """
        with self._config.trace("get_at", key):
            got = await self._find(Request.on_key("GET", "kv", key, at=to_rfc3339(at)), self._config.deadline(timeout))
        return None if got is None else Entry(to_text(to_bytes(key)), got.body, "")

    async def list_at(
        self,
        prefix: Data,
        at: datetime,
        *,
        start: Data = "",
        end: Data = "",
        limit: int | None = None,
        timeout: float | None = None,
    ) -> AsyncGenerator[Entry]:
        """Like `list`, but yields the entries as `get_at` reads them.

        Raises HistoryUnavailableError if any key of the range is not known as of that time.
        """
        pages = self._pages_at(prefix, at, start, end, limit)
        while pages.has_more:
            for entry in await self._read_page(pages, prefix, timeout):
                yield entry

    def _pages_at(self, prefix: Data, at: datetime, start: Data, end: Data, limit: int | None) -> Pages:
        return Pages(self._config, to_range(prefix, start, end) | {"at": to_rfc3339(at)}, limit)

    async def list_for_transaction(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", timeout: float | None = None
    ) -> tuple[Entries, Check]:
        """Returns up to 16,384 entries, and a check that holds until a key there is added, written or removed."""
        query = to_range(prefix, start, end) | {"forTransaction": True}
        with self._config.trace("list_for_transaction", prefix):
            entries, page = await list_all(self._config, query, timeout)
        return entries, Check({"rangeToken": page["rangeToken"]})

    async def list_and_watch(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        previous: bool = False,
        on_stale: Callable[[RheaError], object] | None = None,
        on_recovered: Callable[[], object] | None = None,
        timeout: float | None = None,
    ) -> tuple[Entries, AsyncWatch]:
        """Returns the entries of one instant, and a watch of exactly the changes after it. See `watch`."""
        query = to_range(prefix, start, end) | {"previous": previous}
        with self._config.trace("list_and_watch", prefix):
            entries, page = await list_all(self._config, query | {"forWatch": True}, timeout)
        staleness = Staleness(f"the watch of {prefix!r}", on_stale, on_recovered)
        return entries, AsyncWatch(self._config, query, page["position"], staleness)

    async def watch(
        self,
        prefix: Data = "",
        *,
        key: Data | None = None,
        start: Data = "",
        end: Data = "",
        previous: bool = False,
        position: str | None = None,
        on_stale: Callable[[RheaError], object] | None = None,
        on_recovered: Callable[[], object] | None = None,
        timeout: float | None = None,
    ) -> AsyncWatch:
        """Returns a watch of every change after this call, of a range or of one `key`.

        `previous` adds the replaced values. `position` resumes an earlier watch that had the same arguments.

        Within 45 s of the start of an outage, the loop over the watch calls `on_stale` with the cause, or by default
        logs a warning. It keeps reconnecting, and then calls `on_recovered`.
        """
        if key is not None and (prefix or start or end):
            raise ValueError("give either key, or any of prefix, start and end")
        query = (to_range(prefix, start, end) if key is None else {"key": to_bytes(key)}) | {"previous": previous}
        stream = Stream(self._config, Request.get("watch", query | {"from": position}, {}), None)
        with self._config.trace("watch", key or prefix), closing(stream):
            first = await stream.next(self._config.deadline(timeout))
        staleness = Staleness(f"the watch of {key or prefix!r}", on_stale, on_recovered)
        return AsyncWatch(self._config, query, first.id, staleness)

    async def cache(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        on_change: Callable[[Keys], object] | None = None,
        on_stale: Callable[[RheaError], object] | None = None,
        on_recovered: Callable[[], object] | None = None,
        on_error: Callable[[RheaError], object] | None = None,
        timeout: float | None = None,
    ) -> Cache:
        """Returns a copy of a range in memory, with every write that was acknowledged before the call.

        `on_change` gets the keys that each update has written or removed. `on_stale` and `on_recovered` are as in
        `watch`. `on_error` is told if the cache fails for good, which by default is logged. They run on the cache's
        task, or thread, and an exception in one ends the cache.
        """
        refuse_coroutines(on_change, on_error)
        staleness = Staleness(f"the cache of {prefix!r}", on_stale, on_recovered)
        cache = Cache(self._config, to_range(prefix, start, end), staleness, on_change, on_error)
        with self._config.trace("cache", prefix):
            await cache._start(timeout)
        return cache

    @asynccontextmanager
    async def keep_alive(
        self, key: Data, value: Data, *, ttl: float, if_absent: bool = False, timeout: float | None = None
    ) -> AsyncIterator[LiveKey]:
        """Writes a key with a TTL of at least 0.1 s, renews it during the block, and then deletes it.

        If the key is lost, or anybody writes or deletes it, the block is cancelled and raises LeaseLostError.
        """
        async with hold(self._config, await self._write_live_key(key, value, ttl, if_absent, timeout)) as live:
            yield live

    async def _write_live_key(
        self, key: Data, value: Data, ttl: float, if_absent: bool, timeout: float | None
    ) -> LiveKey:
        with self._config.trace("keep_alive", key):
            deadline = self._config.deadline(timeout)
            return await write_live_key(self._config.gateways, key, value, ttl, if_absent, deadline)

    @asynccontextmanager
    async def lock(
        self, name: Data, *, ttl: float, holder: Data = "", wait: float | None = None
    ) -> AsyncIterator[Lock]:
        """Waits for a lock, renews it during the block, and then releases it. An election is a lock with a `holder`.

        `ttl` is 0.1 s to 24 hours. If the lock is lost, the block is cancelled and raises LeaseLostError.

        Waiters are woken in order. By default it waits through any outage. With `wait`, it raises LockHeldError after
        that time, or fails up to the client's timeout later if no gateway answers. A grant that crosses a
        cancellation is released.
        """
        async with hold(self._config, await self._acquire(name, ttl, holder, wait)) as lock:
            yield lock

    async def _acquire(self, name: Data, ttl: float, holder: Data, wait: float | None) -> Lock:
        with self._config.trace("lock", name):
            return await acquire(self._config.gateways, name, ttl, holder, wait)

    async def holder(self, name: Data, *, timeout: float | None = None) -> Holder | None:
        """Reads a lock, and returns None if it is free."""
        with self._config.trace("holder", name):
            got = await self._find(Request.on_key("GET", "locks", name), self._config.deadline(timeout))
        return None if got is None else to_holder(got.json)

    async def observe(self, name: Data) -> AsyncGenerator[Holder | None]:
        """Yields a lock's holder, now and after each change, through any outage. It can skip one that has gone."""
        with closing(Holders(self._config, name)) as holders:
            while True:
                yield await holders.next_holder()
