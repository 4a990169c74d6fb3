"""What locks and live keys share: they renew themselves, and know when they are lost."""

import asyncio
import math
import threading
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from ._errors import ConditionFailedError, LeaseLostError, RheaError
from ._gateways import Config, Gateways, backoff, logger
from ._request import Reply, Request
from ._runtime import now
from ._values import Data

TRUSTED = 0.95
"""Leaves 5% of a TTL for clocks that run at different rates."""
RELEASE_LIMIT = 5.0
"""How long the end of a block, as after Ctrl-C, waits for an unavailable cluster."""
LONGEST_SLEEP = 1.0
"""Timers stop while the machine is suspended, so a lease looks at the clock this often."""


class Lease(ABC):
    """A lock or a key that is renewed every third of its TTL, until it is released or lost.

    It is lost when a renewal is refused, or when 95% of the TTL have passed since the last successful renewal was sent,
    also in a suspension. That is before the cluster lets it expire. Any thread may use it. A forked child does not hold
    it, and neither renews nor releases it.
    """

    _lost_code: str

    def __init__(self, gateways: Gateways, name: Data, ttl: float, valid_until: float) -> None:
        self._gateways, self._name, self._ttl, self._valid_until = gateways, name, ttl, valid_until
        self._ends: list[RheaError | None] = []
        """The first counts: a loss, or None for a release."""
        self._ended = threading.Event()
        self._wake_renewer = gateways.runtime.signal()
        self._on_lost: Callable[[], object] | None = None
        self._failure: RheaError | None = None

    @property
    def held(self) -> bool:
        """False once it is lost or released. It reads the clock, so it is right even just after a pause."""
        if self._gateways.pool.is_over():
            self._end(self._gateways.closed_error())
        elif now() >= self._valid_until:
            reason = self._failure or "no answer"
            self._end(LeaseLostError(self._lost_code, f"{self._name!r} was not renewed in time: {reason}"))
        return not self._ends

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Blocks the thread until the lease is lost or released, and returns False if the timeout passes first."""
        deadline = math.inf if timeout is None else now() + timeout
        while self.held and now() < deadline:
            self._ended.wait(min(min(deadline, self._valid_until) - now(), LONGEST_SLEEP))
        return not self.held

    @abstractmethod
    async def _renew(self, deadline: float) -> float:
        """Returns the time until which the lease is valid."""

    @abstractmethod
    def _removal(self) -> Request: ...

    async def _send_renewal(self, request: Request, deadline: float) -> Reply:
        """Notes each failed attempt, because `held` may have to name the cause before the call has ended."""

        def note(failure: RheaError | None) -> None:
            self._failure = failure

        request.kind = "renewal"
        reply = await self._gateways.resume(request, deadline, note)
        note(None)
        return reply

    def _end(self, loss: RheaError | None) -> None:
        if not self._ends:
            self._ends.append(loss)
            if not self._gateways.pool.is_inherited():  # a thread that the child lacks may hold the event's lock
                self._ended.set()
                self._wake_renewer.set()

    def _until_renewal(self) -> float:
        return self._valid_until - now() - self._ttl * (TRUSTED - 1 / 3)

    async def _refresh(self, deadline: float) -> None:
        """Renews if the grant was slow to arrive, so that the caller gets a lease with time left."""
        try:
            while self._until_renewal() <= 0:
                self._valid_until = await self._renew(deadline)
                if now() < self._valid_until:
                    return
        except BaseException:
            await self._release()
            raise

    def _start(self) -> None:
        if not self._gateways.spawn(self._keep_renewing):
            self._failure = RheaError("CLOSED", "no thread can be started to renew it")

    def _stop(self) -> None:
        self._on_lost = None
        if self.held:
            self._end(None)

    async def _keep_renewing(self) -> None:
        failures = 0
        try:
            while self.held:
                if (seconds := self._until_renewal()) > 0:
                    await self._gateways.sleep(min(seconds, LONGEST_SLEEP), self._wake_renewer)
                    continue
                try:
                    valid_until = await self._renew(self._valid_until)
                except LeaseLostError as error:
                    self._end(error)
                except RheaError as error:  # such as a full disk or an expired token, which may pass in time
                    self._failure, failures = error, failures + 1
                    await self._gateways.sleep(min(backoff(failures), self._valid_until - now()), self._wake_renewer)
                else:
                    if self.held:
                        self._valid_until, failures = valid_until, 0
        except Exception as error:
            self._end(LeaseLostError(self._lost_code, f"{self._name!r} cannot be renewed: {error!r}"))
        if self._on_lost is not None:
            self._on_lost()

    async def _release(self, is_cancelled: bool = False) -> RheaError | None:
        """Returns the loss, if the lease was lost before. If it is interrupted, it goes on in the background."""
        self._stop()
        # Waiting much beyond the expiry gains nothing, and a cancelled task must end soon.
        seconds = min(max(0 if is_cancelled else self._valid_until - now(), 1), RELEASE_LIMIT, self._gateways.timeout)
        request = self._removal()
        try:
            refusal = await self._remove(self._gateways, request, seconds)
        except BaseException:
            self._gateways.clean_up(lambda cleaner: self._remove(cleaner, request, RELEASE_LIMIT))
            raise
        return self._ends[0] or refusal

    async def _remove(self, gateways: Gateways, request: Request, seconds: float) -> RheaError | None:
        refusal = None
        try:
            await gateways.resume(request, now() + seconds)
        except LeaseLostError as error:
            refusal = error
        except ConditionFailedError:
            pass  # the key is another's by now
        except RheaError as error:
            if not any(self._ends):
                logger.warning("%r was not released, and is left to expire: %s", self._name, error)
        request.end()
        return refusal


async def release(config: Config, lease: Lease, is_cancelled: bool = False) -> RheaError | None:
    """Ends the renewals first, in case the hook fails."""
    lease._stop()
    with config.trace("release", lease._name):
        return await lease._release(is_cancelled)


@asynccontextmanager
async def hold[L: Lease](config: Config, lease: L) -> AsyncIterator[L]:
    """Renews the lease during the block, and cancels the block if the lease is lost."""
    task = asyncio.current_task()
    try:
        async with asyncio.timeout(None) as scope:
            lease._on_lost = lambda: scope.reschedule(0)
            lease._start()
            yield lease
    except TimeoutError:
        if not scope.expired():
            raise
    finally:
        loss = await release(config, lease, task is not None and task.cancelling() > 0)
    if loss is not None:
        raise loss
