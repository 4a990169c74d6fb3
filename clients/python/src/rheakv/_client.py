"""The asyncio client, on which the blocking one is built."""

import asyncio
import inspect
import os
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import count
from typing import Literal, Self, overload

from ._errors import CompactedError, ConditionFailedError, RheaError
from ._gateways import Gateways, backoff
from ._lease import LiveKey, Lock, acquire, hold, write_live_key
from ._request import Request, Response
from ._values import (
    Check,
    Data,
    Entry,
    Holder,
    Json,
    KeyEntry,
    Put,
    TransactionResult,
    from_put,
    to_bytes,
    to_entry,
    to_field,
    to_holder,
    to_ms,
    to_text,
)
from ._watch import AsyncWatch, observe

Entries = list[Entry]
"""Inside a client's class, `list` is its method."""


class AsyncClient:
    """A client for the tasks of one event loop. All times are in seconds.

    A write that is cancelled may still be applied. To be told, pass `timeout` instead. Up to 32 calls are sent at
    once, besides watches, renewals and waits for locks.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        credentials_dir: str | os.PathLike[str] | None = None,
        timeout: float = 30,
    ) -> None:
        """Checks the arguments. It does not connect.

        `endpoints` are the URLs of gateways or load balancers. The client uses one until it fails, and then the next.

        `credentials_dir` holds any of the files ca.crt, token, and tls.crt with tls.key. They are read again as they
        rotate, and used only with https. Default: /var/run/rhea, if it exists. Without ca.crt, the system's CAs apply.

        `timeout` is the default limit of a call with all its retries, but not of a wait for a lock or for changes.
        """
        self._gateways = Gateways(endpoints, credentials_dir, timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends all calls, watches and leases with the code CLOSED. Locks and live keys are left to expire."""
        await self._gateways.close()

    async def _send(self, request: Request, timeout: float | None) -> Response:
        return await self._gateways.send(request, self._gateways.deadline(timeout))

    async def _find(self, request: Request, timeout: float | None) -> Response | None:
        try:
            return await self._send(request, timeout)
        except RheaError as error:
            if error.code == "NOT_FOUND":
                return None
            raise

    async def get(self, key: Data, *, timeout: float | None = None) -> Entry | None:
        """Reads a key linearizably, and returns None if it does not exist."""
        if (got := await self._find(Request.on_key("GET", "kv", key), timeout)) is None:
            return None
        ttl = int(got.headers["Rhea-Ttl-Ms"]) / 1000 if "Rhea-Ttl-Ms" in got.headers else None
        return Entry(to_text(to_bytes(key)), got.body, got.version, ttl)

    async def put(
        self,
        key: Data,
        value: Data,
        *,
        ttl: float | None = None,
        keep_ttl: bool | None = None,
        if_version: str | None = None,
        if_absent: bool = False,
        timeout: float | None = None,
    ) -> str:
        """Writes a key and returns its new version.

        Without `ttl` the key becomes permanent, but with `if_version` it keeps its expiry. `keep_ttl=False` makes it
        permanent in any case. `keep_ttl=True` keeps the expiry, and fails with the code NOT_FOUND for an absent key.

        Raises ConditionFailedError unless `if_version` and `if_absent` hold.
        """
        request = Request.on_key("PUT", "kv", key, ttlMs=to_ms(ttl), keepTtl=keep_ttl)
        request.body = to_bytes(value)
        return (await self._send(request.only_if(if_version, if_absent), timeout)).version

    async def delete(self, key: Data, *, if_version: str | None = None, timeout: float | None = None) -> None:
        """Removes a key, if it exists. Raises ConditionFailedError unless it has `if_version`."""
        await self._send(Request.on_key("DELETE", "kv", key).only_if(if_version), timeout)

    async def delete_prefix(self, prefix: Data, *, timeout: float | None = None) -> None:
        """Removes all keys with a prefix, which must not be empty. It is atomic only within each region."""
        await self._send(Request.post("delete-prefix", to_field("prefix", prefix)), timeout)

    async def update(
        self, key: Data, change: Callable[[bytes | None], Data | Awaitable[Data]], *, timeout: float | None = None
    ) -> Entry:
        """Replaces a key's value with the result of `change`, and keeps its expiry.

        `change` gets None if the key does not exist. It is called again if somebody else writes first.
        """
        update = Update(self, key, timeout)
        while True:
            value = change(await update.read())
            if entry := await update.write(await value if inspect.isawaitable(value) else value):
                return entry

    async def sequence(self, name: Data, count: int = 1, *, timeout: float | None = None) -> range:
        """Takes numbers that no other caller gets. A sequence begins at 0."""
        block = (await self._send(Request.on_key("POST", "sequences", name, step=count), timeout)).json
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
        if isinstance(gets, str | bytes) or isinstance(deletes, str | bytes):
            raise TypeError("gets and deletes take a list of keys, not one key")
        writes = [Put(key, value) for key, value in puts.items()] if isinstance(puts, Mapping) else puts
        body = {
            "checks": [check.fields for check in checks],
            "gets": [to_field("key", key) for key in gets],
            "deletes": [to_field("key", key) for key in deletes],
            "puts": [from_put(put) for put in writes],
        }
        result = (await self._send(Request.post("txn", body), timeout)).json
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
        timeout: float | None = None,
    ) -> AsyncGenerator[Entry | KeyEntry]:
        """Yields the entries with `prefix`, from `start` and below `end`, as they were at one instant.

        It reads page by page, and `timeout` applies to each. It raises CompactedError if the snapshot has expired, as
        it may when a page takes the caller over a minute.
        """
        request = Request.on_range("kv", prefix, start, end, keysOnly=keys_only, reverse=reverse)
        async for entries in pages(self._gateways, request, timeout):
            for entry in entries:
                yield KeyEntry.of(entry) if keys_only else entry

    async def _list_all(self, request: Request, timeout: float | None) -> tuple[Entries, Json]:
        """Returns all entries and the last page. It starts again if the snapshot expires."""
        deadline = self._gateways.deadline(timeout)
        entries: Entries = []
        failures = count()
        while True:
            try:
                page = (await self._gateways.send(request, deadline)).json
            except CompactedError:
                entries, request.query["cursor"] = [], None
                await asyncio.sleep(backoff(next(failures)))
                continue
            entries += map(to_entry, page["entries"])
            if "cursor" not in page:
                return entries, page
            request.query["cursor"] = page["cursor"]

    async def list_for_transaction(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", timeout: float | None = None
    ) -> tuple[Entries, Check]:
        """Returns up to 16,384 entries, and a check that holds until a key there is added, written or removed."""
        entries, page = await self._list_all(Request.on_range("kv", prefix, start, end, forTransaction=True), timeout)
        return entries, Check({"rangeToken": page["rangeToken"]})

    async def list_and_watch(
        self,
        prefix: Data = "",
        *,
        start: Data = "",
        end: Data = "",
        previous: bool = False,
        timeout: float | None = None,
    ) -> tuple[Entries, AsyncWatch]:
        """Returns the entries of one instant, and a watch of exactly the changes after it."""
        request = Request.on_range("watch", prefix, start, end, previous=previous)
        entries, page = await self._list_all(Request("GET", "kv", request.query | {"forWatch": True}), timeout)
        return entries, AsyncWatch(self._gateways, request, page["position"])

    async def watch(
        self,
        prefix: Data = "",
        *,
        key: Data | None = None,
        start: Data = "",
        end: Data = "",
        previous: bool = False,
        position: str | None = None,
        timeout: float | None = None,
    ) -> AsyncWatch:
        """Returns a watch of every change after this call, of a range or of one `key`.

        `previous` adds the replaced values. `position` resumes an earlier watch that had the same arguments.
        """
        request = Request.on_range("watch", prefix, start, end, previous=previous)
        if key is not None:
            if prefix or start or end:
                raise ValueError("give either key, or any of prefix, start and end")
            request.query = {"key": to_bytes(key), "previous": previous}
        first = replace(request, query=request.query | {"from": position}, headers={})
        events = self._gateways.follow(first, self._gateways.deadline(timeout))
        try:
            return AsyncWatch(self._gateways, request, (await anext(events))[0].id)
        finally:
            await events.aclose()

    @asynccontextmanager
    async def keep_alive(
        self, key: Data, value: Data, *, ttl: float, if_absent: bool = False, timeout: float | None = None
    ) -> AsyncIterator[LiveKey]:
        """Writes a key with a TTL of at least 0.1 s, renews it during the block, and then deletes it.

        If the key is lost, or anybody writes or deletes it, the block is cancelled and raises LeaseLostError.
        """
        async with hold(await write_live_key(self._gateways, key, value, ttl, if_absent, timeout)) as live:
            yield live

    @asynccontextmanager
    async def lock(
        self, name: Data, *, ttl: float, holder: Data = "", wait: float | None = None
    ) -> AsyncIterator[Lock]:
        """Waits for a lock, renews it during the block, and then releases it. An election is a lock with a `holder`.

        `ttl` is 0.1 s to 24 hours. If the lock is lost, the block is cancelled and raises LeaseLostError.

        By default it waits through any outage. With `wait`, it raises LockHeldError after that time, or fails up to
        the client's timeout later if no gateway answers. A grant that crosses a cancellation is left to expire.
        """
        async with hold(await acquire(self._gateways, name, ttl, holder, wait)) as lock:
            yield lock

    async def holder(self, name: Data, *, timeout: float | None = None) -> Holder | None:
        """Reads a lock, and returns None if it is free."""
        got = await self._find(Request.on_key("GET", "locks", name), timeout)
        return None if got is None else to_holder(got.json)

    def observe(self, name: Data) -> AsyncGenerator[Holder | None]:
        """Yields a lock's holder, now and after each change, through any outage. It can skip one that has gone."""
        return observe(self._gateways, name)


async def pages(gateways: Gateways, request: Request, timeout: float | None) -> AsyncGenerator[Entries]:
    while True:
        page = (await gateways.send(request, gateways.deadline(timeout))).json
        yield [to_entry(entry) for entry in page["entries"]]
        if "cursor" not in page:
            return
        request.query["cursor"] = page["cursor"]


class Update:
    """The two steps of an update. The caller's function runs between them, on the caller's thread."""

    def __init__(self, client: AsyncClient, key: Data, timeout: float | None) -> None:
        self._client, self._key, self._deadline = client, key, client._gateways.deadline(timeout)
        self._conflicts = count()
        self._version: str | None = None

    async def read(self) -> bytes | None:
        old = await self._client.get(self._key, timeout=self._deadline - time.monotonic())
        self._version = None if old is None else old.version
        return None if old is None else old.value

    async def write(self, value: Data) -> Entry | None:
        """Returns None after a conflict."""
        exists, timeout = self._version is not None, self._deadline - time.monotonic()
        try:
            version = await self._client.put(
                self._key,
                value,
                keep_ttl=exists or None,
                if_version=self._version,
                if_absent=not exists,
                timeout=timeout,
            )
        except ConditionFailedError:
            await asyncio.sleep(backoff(next(self._conflicts)) / 4)
            return None
        return Entry(to_text(to_bytes(self._key)), to_bytes(value), version)
