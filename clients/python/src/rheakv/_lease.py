"""Locks and keys that renew themselves."""

import asyncio
import math
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from ._errors import (
    ConditionFailedError,
    LeaseLostError,
    LockHeldError,
    OutcomeUnknownError,
    RheaError,
    UnavailableError,
)
from ._gateways import Gateways, backoff, logger
from ._request import Request, Response
from ._values import Check, Data, to_bytes, to_ms

TRUSTED = 0.95
"""Leaves 5% of a TTL for clocks that run at different rates."""
LOCK_WAIT = 20.0
"""How long one request waits in a lock's queue."""
RELEASE_LIMIT = 5.0
"""How long the end of a block, as after Ctrl-C, waits for an unavailable cluster."""


class Lease(ABC):
    """A lock or a key that is renewed every third of its TTL, until it is released or lost.

    It is lost when a renewal is refused, or when 95% of the TTL have passed on the monotonic clock since the last
    successful renewal was sent. That is before the cluster lets it expire. Any thread may use it.
    """

    _lost_code: str

    def __init__(self, gateways: Gateways, name: Data, ttl: float, valid_until: float) -> None:
        self._gateways, self._name, self._ttl, self._valid_until = gateways, name, ttl, valid_until
        self._mutex = threading.RLock()
        self._ended = threading.Event()
        self._loss: RheaError | None = None
        self._failure: RheaError | None = None
        self._renewing: asyncio.Task[None] | None = None

    @property
    def held(self) -> bool:
        """False once it is lost or released. It reads the clock, so it is right even just after a pause."""
        with self._mutex:
            if time.monotonic() >= self._valid_until:
                reason = self._failure or "no answer"
                self._end(LeaseLostError(self._lost_code, f"{self._name!r} was not renewed in time: {reason}"))
            return not self._ended.is_set()

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Blocks the thread until the lease is lost or released, and returns False if the timeout passes first."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        while self.held and time.monotonic() < deadline:
            self._ended.wait(min(deadline, self._valid_until) - time.monotonic())
        return not self.held

    @abstractmethod
    async def _renew(self, deadline: float) -> float:
        """Returns the time until which the lease is valid."""

    @abstractmethod
    async def _remove(self, deadline: float) -> None: ...

    def _end(self, loss: RheaError | None) -> None:
        if not self._ended.is_set():
            self._loss = loss
            self._ended.set()

    def _until_renewal(self) -> float:
        return self._valid_until - time.monotonic() - self._ttl * (TRUSTED - 1 / 3)

    async def _refresh(self, deadline: float) -> None:
        """Renews if the grant was slow to arrive, so that the caller gets a lease with time left."""
        try:
            while self._until_renewal() <= 0:
                self._valid_until = await self._renew(deadline)
                if time.monotonic() < self._valid_until:
                    return
        except BaseException:
            await self._release()
            raise

    async def _start(self, on_lost: Callable[[], object] | None = None) -> None:
        self._renewing = asyncio.create_task(self._keep_renewing(on_lost))

    async def _keep_renewing(self, on_lost: Callable[[], object] | None) -> None:
        failures = 0
        try:
            while await self._sleep(backoff(failures) if failures else self._until_renewal()):
                try:
                    valid_until = await self._renew(self._valid_until)
                except RheaError as error:
                    if isinstance(error, LeaseLostError) or error.code == "CLOSED":
                        self._end(error)
                        break
                    # Such as a full disk or an expired token, which may pass in time.
                    self._failure, failures = error, failures + 1
                    continue
                with self._mutex:
                    if time.monotonic() < self._valid_until:
                        self._valid_until, self._failure, failures = valid_until, None, 0
        except Exception as error:
            self._end(LeaseLostError(self._lost_code, f"{self._name!r} cannot be renewed: {error!r}"))
        if self._loss is not None and self._renewing is not None and on_lost is not None:
            on_lost()

    async def _sleep(self, seconds: float) -> bool:
        """Returns whether the lease is still held. The wait ends early if the client is closed."""
        await self._gateways.sleep(min(seconds, self._valid_until - time.monotonic()))
        return self.held

    async def _release(self) -> RheaError | None:
        """Returns the loss, if the lease was lost before."""
        if self.held:
            self._end(None)
        if self._renewing is not None:
            self._renewing.cancel()
            self._renewing = None
        try:
            # Waiting much beyond the expiry gains nothing, and a cancelled task must end soon.
            task = asyncio.current_task()
            expiry = 0 if task is not None and task.cancelling() else self._valid_until
            seconds = min(max(expiry - time.monotonic(), 1), RELEASE_LIMIT, self._gateways.timeout)
            await self._remove(time.monotonic() + seconds)
        except LeaseLostError as error:
            return self._loss or error
        except RheaError as error:
            if self._loss is None:
                logger.warning("%r was not released, and is left to expire: %s", self._name, error)
        return self._loss


L = TypeVar("L", bound=Lease)


@asynccontextmanager
async def hold(lease: L) -> AsyncIterator[L]:
    """Renews the lease during the block, and cancels the block if the lease is lost."""
    try:
        async with asyncio.timeout(None) as scope:
            await lease._start(lambda: scope.reschedule(0))
            yield lease
    except TimeoutError:
        if not scope.expired():
            raise
    finally:
        loss = await lease._release()
    if loss is not None:
        raise loss


class LiveKey(Lease):
    """A key that is kept alive."""

    _lost_code = "KEY_LOST"

    def __init__(self, gateways: Gateways, key: Data, ttl: float, written: Response) -> None:
        super().__init__(gateways, key, ttl, written.sent + ttl * TRUSTED)
        self.version = written.version
        """Stays the same through renewals."""

    async def _renew(self, deadline: float) -> float:
        request = Request.on_key("POST", "renew", self._name, ttlMs=to_ms(self._ttl)).only_if(self.version)
        request.is_renewal = True
        try:
            return (await self._gateways.send(request, deadline)).sent + self._ttl * TRUSTED
        except RheaError as error:
            if error.code in ("NOT_FOUND", "CONDITION_FAILED"):
                raise LeaseLostError(self._lost_code, f"{self._name!r} was deleted or overwritten") from None
            raise

    async def _remove(self, deadline: float) -> None:
        try:
            await self._gateways.send(Request.on_key("DELETE", "kv", self._name).only_if(self.version), deadline)
        except ConditionFailedError:
            return


async def write_live_key(
    gateways: Gateways, key: Data, value: Data, ttl: float, if_absent: bool, timeout: float | None
) -> LiveKey:
    if ttl < 0.1:
        raise RheaError("INVALID_ARGUMENT", f"a TTL of {ttl} s is too short to keep alive: the minimum is 0.1 s")
    deadline = gateways.deadline(timeout)
    request = Request.on_key("PUT", "kv", key, ttlMs=to_ms(ttl)).only_if(None, if_absent)
    request.body = to_bytes(value)
    live = LiveKey(gateways, key, ttl, await gateways.send(request, deadline))
    try:
        await live._refresh(deadline)
    except RheaError as error:
        raise OutcomeUnknownError(error.code, f"{key!r} was written, but not renewed: {error.detail}") from error
    return live


class Lock(Lease):
    """A held lock. It is not reentrant."""

    _lost_code = "LOCK_LOST"

    def __init__(self, gateways: Gateways, name: Data, ttl: float, grant: Response) -> None:
        super().__init__(gateways, name, ttl, grant.sent + grant.json["validMs"] / 1000)
        self._handle: str = grant.json["handle"]
        self.token: int = grant.json["fencingToken"]
        """The fencing token, which is higher than that of every earlier holder."""
        self.check = Check.token(name, self.token)
        """Makes a transaction fail unless the lock is still held. Only this stops the write of a paused holder."""

    async def _renew(self, deadline: float) -> float:
        request = Request.on_key("PUT", "locks", self._name, handle=self._handle, leaseMs=to_ms(self._ttl))
        request.is_renewal = True
        renewed = await self._gateways.send(request, deadline)
        return renewed.sent + int(renewed.json["validMs"]) / 1000

    async def _remove(self, deadline: float) -> None:
        await self._gateways.send(Request.on_key("DELETE", "locks", self._name, handle=self._handle), deadline)


async def acquire(gateways: Gateways, name: Data, ttl: float, holder: Data, wait: float | None) -> Lock:
    give_up = math.inf if wait is None else time.monotonic() + wait
    while True:
        seconds = min(max(give_up - time.monotonic(), 0), LOCK_WAIT)
        query = {"leaseMs": to_ms(ttl), "waitMs": to_ms(seconds), "context": to_bytes(holder)}
        request = Request.on_key("POST", "locks", name, **query)
        request.wait, deadline = seconds, gateways.deadline(None) + seconds
        try:
            lock = Lock(gateways, name, ttl, await gateways.send(request, deadline))
            await lock._refresh(deadline)
            return lock
        except LeaseLostError:
            continue  # a grant can expire while its response is being retried
        except (LockHeldError, UnavailableError, OutcomeUnknownError) as error:
            is_outage = error.code == "UNAVAILABLE"
            if time.monotonic() >= give_up or not (is_outage or isinstance(error, LockHeldError)):
                raise
            if is_outage:
                logger.warning("still waiting for lock %r: %s", name, error)
