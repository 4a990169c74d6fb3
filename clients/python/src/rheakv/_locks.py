"""Locks and live keys, and how they are obtained."""

import math
from collections.abc import Awaitable, Callable
from contextlib import suppress

from ._errors import LeaseLostError, LockHeldError, OutcomeUnknownError, RheaError, UnavailableError
from ._gateways import Gateways, logger
from ._lease import TRUSTED, Lease
from ._request import Reply, Request
from ._runtime import now
from ._values import ANY_VERSION, Check, Data, to_bytes, to_ms, to_ttl_ms

LOCK_WAIT = 10.0
"""How long one request waits in a lock's queue. Envoy ends a request after 15 s by default."""
QUEUED_WAITERS = 8
"""So many of a client's waiters for one lock have a connection. The others follow as these leave, by their age."""
REFUSAL_PAUSE = 2.0
"""Between attempts while new credentials are on their way."""
WAIT_GRACE = 0.5
"""Time for the gateway to say that the wait is over, so that it does not count as hanging."""


class LiveKey(Lease):
    """A key that is kept alive."""

    _lost_code = "KEY_LOST"

    def __init__(self, gateways: Gateways, key: Data, ttl: float, sent: float, written: Reply) -> None:
        super().__init__(gateways, key, ttl, sent + ttl * TRUSTED)
        self.version = written.version
        """Stays the same through renewals."""

    async def _renew(self, deadline: float) -> float:
        request = Request.on_key("POST", "renew", self._name, ttlMs=to_ms(self._ttl)).only_if(self.version)
        try:
            await self._send_renewal(request, deadline)
        except RheaError as error:
            if error.code in ("NOT_FOUND", "CONDITION_FAILED"):
                raise LeaseLostError(self._lost_code, f"{self._name!r} was deleted or overwritten") from None
            raise
        return request.sent + self._ttl * TRUSTED

    def _removal(self) -> Request:
        return Request.on_key("DELETE", "kv", self._name).only_if(self.version)


class Lock(Lease):
    """A held lock. It is not reentrant."""

    _lost_code = "LOCK_LOST"

    def __init__(self, gateways: Gateways, name: Data, ttl: float, sent: float, granted: Reply) -> None:
        grant = granted.json
        super().__init__(gateways, name, ttl, sent + grant["validMs"] / 1000)
        self._handle: str = grant["handle"]
        self.token: int = grant["fencingToken"]
        """The fencing token, which is higher than that of every earlier holder."""
        self.check = Check.token(name, self.token)
        """Makes a transaction fail unless the lock is still held. Only this stops the write of a paused holder."""

    async def _renew(self, deadline: float) -> float:
        request = Request.on_key("PUT", "locks", self._name, handle=self._handle, leaseMs=to_ms(self._ttl))
        renewed = await self._send_renewal(request, deadline)
        return request.sent + int(renewed.json["validMs"]) / 1000

    def _removal(self) -> Request:
        return Request.on_key("DELETE", "locks", self._name, handle=self._handle)


async def _claim[L: Lease](
    gateways: Gateways, request: Request, sending: Awaitable[Reply], kind: Callable[..., L], name: Data, ttl: float
) -> L:
    """If the caller gives up before it knows the result, that is awaited in the background, and a grant is released."""

    async def undo(cleaner: Gateways) -> None:
        with suppress(RheaError):
            granted = await cleaner.send(request, now() + cleaner.timeout)
            await kind(cleaner, name, ttl, request.sent, granted)._release()

    try:
        granted = await sending
        lease = kind(gateways, name, ttl, request.sent, granted)
    except BaseException as error:
        is_refused = isinstance(error, RheaError) and (error._is_lasting or not isinstance(error, OutcomeUnknownError))
        if request.sends and not is_refused:
            gateways.clean_up(undo)
        else:
            request.end()
        raise
    request.end()
    return lease


async def write_live_key(
    gateways: Gateways, key: Data, value: Data, ttl: float, if_absent: bool, deadline: float
) -> LiveKey:
    if to_ttl_ms(ttl) < 100:
        raise RheaError("INVALID_ARGUMENT", f"a TTL of {ttl} s is too short to keep alive: the minimum is 0.1 s")
    request = Request.on_key("PUT", "kv", key, ttlMs=to_ms(ttl)).only_if(ANY_VERSION, if_absent)
    request.body = to_bytes(value)
    if if_absent:
        live = await _claim(gateways, request, gateways.resume(request, deadline), LiveKey, key, ttl)
    else:  # repeated in the background, this write could replace the caller's next one
        written = await gateways.send(request, deadline)
        live = LiveKey(gateways, key, ttl, request.sent, written)
    try:
        await live._refresh(deadline)
    except RheaError as error:
        raise OutcomeUnknownError(error.code, f"{key!r} was written, but not renewed: {error.detail}") from error
    return live


async def acquire(gateways: Gateways, name: Data, ttl: float, holder: Data, wait: float | None) -> Lock:
    if wait is not None and math.isnan(wait):
        raise ValueError("wait is not a number")
    began = now()
    give_up = math.inf if wait is None else began + wait

    async def outlast(error: RheaError) -> None:
        is_refused = gateways.login.may_recover(error)
        is_outage = error.code in ("UNAVAILABLE", "SESSION_EXPIRED") and not error._is_login_refused
        if not (is_refused or is_outage) or now() >= give_up:
            raise error
        logger.warning("still waiting for lock %r: %s", name, error)
        if is_refused:
            await gateways.sleep(min(REFUSAL_PAUSE, give_up - now()))

    async def attempt(request: Request) -> Reply:
        while True:
            try:
                return await gateways.resume(request, now() + gateways.timeout)
            except RheaError as error:
                if error.code == "SESSION_EXPIRED":
                    raise
                await outlast(error)

    async def wait_for_turn(held: LockHeldError) -> None:
        while (seconds := min(give_up - now(), LOCK_WAIT)) > 0:
            if signal not in waiters[:QUEUED_WAITERS] and not gateways.pool.is_over():
                await gateways.sleep(seconds, signal)
                continue
            request = Request.on_key("GET", "wait-lock", name, waitMs=to_ms(seconds))
            request.kind, request.wait, request.waiting_since = "wait", seconds, began
            try:
                with suppress(LockHeldError):
                    await gateways.send(request, min(now() + seconds + gateways.timeout, give_up + WAIT_GRACE))
                    return
            except RheaError as error:
                if now() < give_up or not isinstance(error, UnavailableError):
                    await outlast(error)
        raise held

    key, signal = (gateways.runtime.scope(), to_bytes(name)), gateways.runtime.signal()
    waiters = gateways.lock_waiters.setdefault(key, [])
    try:
        waiters.append(signal)
        while True:
            request = Request.on_key("POST", "locks", name, leaseMs=to_ttl_ms(ttl), context=to_bytes(holder))
            try:
                lock = await _claim(gateways, request, attempt(request), Lock, name, ttl)
                await lock._refresh(now() + gateways.timeout)
                return lock
            except LeaseLostError:
                continue  # a grant can expire while its response is being retried
            except LockHeldError as held:
                await wait_for_turn(held)
            except RheaError as error:
                await outlast(error)
    finally:
        waiters.remove(signal)
        for each in waiters[:QUEUED_WAITERS]:
            each.set()
        if not waiters:
            gateways.lock_waiters.pop(key, None)
