"""Sends requests to the gateways, with retries."""

import atexit
import logging
import math
import os
import random
import re
import sys
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from http import HTTPStatus
from itertools import count
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from ._connections import Pool
from ._environment import locate
from ._errors import RheaError, UnavailableError, with_partial_outcome, with_unknown_outcome
from ._login import Login
from ._queue import Queue
from ._request import Failure, Kind, Reply, Request
from ._runtime import THREADS, Runtime, Signal, Work, now, run
from ._sessions import Sessions
from ._values import Data, to_bytes, to_text

IDLE_LIMIT = 30.0
"""Three of a gateway's heartbeats."""
EXIT_LIMIT = 2.0
"""How long closing or exiting waits for releases in the background."""
CONCURRENT_LISTS = 16

Trace = Callable[[str, str], AbstractContextManager[object]]
Traceparent = Callable[[], str | None]
SENDABLE = re.compile(r"[!-~]{1,512}")
"""Cannot break a header or a batch. The gateway ignores any other invalid traceparent."""
UNTRACED = nullcontext()

logger = logging.getLogger("rheakv")


def backoff(failures: int) -> float:
    """Grows from about 20 ms to about 1 s."""
    return random.uniform(0.01, 0.02) * (1 << min(failures, 6))


def attempt_limit(deadline: float) -> float:
    """Leaves time to try another gateway if one hangs."""
    return min(max((deadline - now()) * 0.4, 1), IDLE_LIMIT)


def renewal_limit(started: float, deadline: float, usual: float) -> float:
    """Short in the first half of a renewal's time, and then as usual, for a cluster that is merely slow.

    Behind one address, each attempt may reach the same gateway that hangs.
    """
    total = deadline - started
    short = max(total / 16, 1)
    return min(short, usual) if now() - started + short <= total / 2 else usual


class Gateways:
    """The state of a client in one process. In a forked child it is over, as if it were closed."""

    def __init__(self, pool: Pool, timeout: float, traceparent: Traceparent | None = None) -> None:
        self._traceparent = traceparent
        self.pool, self.runtime, self.timeout = pool, pool.runtime, timeout
        self._sessions, self.login = Sessions(), Login()
        self._queues: WeakKeyDictionary[Any, dict[Kind, Queue]] = WeakKeyDictionary()
        self._callers: set[int] = set()
        """The threads that are in a queue."""
        self.lock_waiters: dict[tuple[Any, bytes], list[Signal]] = {}
        """For each scope and lock, the oldest first."""
        self._sleepers: set[Signal] = set()
        self._joiners: set[Signal] = set()
        self._jobs: dict[object, Any] = {}
        """What runs in the background, with its scope, or None for a cleanup."""
        self._cleaner: Gateways | None = None

    def closed_error(self) -> RheaError:
        return RheaError("CLOSED", "the process has forked" if self.pool.is_inherited() else "the client is closed")

    def gave_up(self, last: Failure | None) -> RheaError:
        if self.pool.is_over():
            return self.closed_error()
        error = UnavailableError("UNAVAILABLE", "timed out" + (f"; last failure: {last.error.detail}" if last else ""))
        error.__cause__ = last.error if last else None
        return error

    def failure(self, reply: Reply) -> Failure:
        """Also moves on to the next gateway, if that may help."""
        failure = Failure(reply, self.pool.endpoint(self.pool.turn if reply.turn < 0 else reply.turn).url)
        if failure.is_temporary or failure.error.code in ("UNAVAILABLE", "UNEXPECTED_RESPONSE", "VERSION_UNSUPPORTED"):
            self.pool.fail_over(reply.turn, isinstance(reply.cause, TimeoutError))
        return failure

    async def sleep(self, seconds: float, signal: Signal | None = None) -> None:
        """Ends early if the client is closed, or the signal is set."""
        signal = signal or self.runtime.signal()
        try:
            self._sleepers.add(signal)
            if not self.pool.is_over():
                await signal.wait(seconds)
        finally:
            self._sleepers.discard(signal)

    async def send(self, request: Request, deadline: float) -> Reply:
        try:
            return await self.resume(request, deadline)
        finally:
            request.end()

    async def resume(
        self, request: Request, deadline: float, on_failure: Callable[[RheaError], None] | None = None
    ) -> Reply:
        """Sends the request until it has a final answer or the deadline passes. It can be resumed until its `end`."""
        usual, started = attempt_limit(deadline - request.wait) + request.wait, now()
        if self._traceparent and SENDABLE.fullmatch(traceparent := self._traceparent() or ""):
            request.headers["traceparent"] = traceparent
        last: Failure | None = None
        for failures in count():
            if self.pool.is_over() or now() >= deadline:
                error, is_refused = self.gave_up(last), False
                break
            limit = renewal_limit(started, deadline, usual) if request.kind == "renewal" else usual
            if (reply := await self._attempt(request, limit, deadline)).is_success:
                self.login.accept()
                return reply
            failure = self.failure(reply)
            if failure.outcome == "final":
                self.login.accept()
                raise failure.error
            if failure.outcome == "partial":
                raise with_partial_outcome(failure.error)
            if request.headers.get("user") == "" and (user := failure.problem.get("user")):
                request.headers["user"], request.sends = user, 0  # every copy without the name is refused
                continue
            if request.identity and "issueAt" in failure.problem:
                issue_at, remembered = failure.problem["issueAt"], failure.problem.get("rememberedMs", 0)
                failure.is_temporary = self._sessions.correct(request.identity, issue_at, remembered)
            if not failure.is_temporary:
                # A gateway speaks only for its own attempt, and a proxy may have sent the request to another before.
                error, is_refused = failure.error, request.sends == 1 and failure.outcome == "invalid"
                break
            if last is None or now() < deadline:
                last = failure
                if on_failure:
                    on_failure(failure.error)
            await self.sleep(min(max(backoff(failures), failure.retry_after), deadline - now()))
            if request.kind == "renewal" and reply.status != HTTPStatus.TOO_MANY_REQUESTS:
                self.pool.close_idle(now())  # behind one address, only a new connection can reach another gateway
        if request.identity and request.sends and not is_refused:
            raise with_unknown_outcome(error) from error.__cause__
        raise error

    async def _attempt(self, request: Request, limit: float, deadline: float) -> Reply:
        if self.runtime is not THREADS:
            return await self._queue(request.kind).attempt(request, limit, deadline)
        # A finalizer or a signal handler must not wait for the call that it has interrupted, nor for daemon threads
        # that the interpreter has stopped.
        if (thread := threading.get_ident()) in self._callers or sys.is_finalizing():
            return await Queue(self.pool, self._sessions).attempt(request, limit, deadline)
        try:
            self._callers.add(thread)
            return await self._queue(request.kind).attempt(request, limit, deadline)
        finally:
            self._callers.discard(thread)

    def _queue(self, kind: Kind) -> Queue:
        if kind == "wait":
            return Queue(self.pool, self._sessions)
        if (queues := self._queues.get(scope := self.runtime.scope())) is None:
            queues = {"call": Queue(self.pool, self._sessions), "renewal": Queue(self.pool, self._sessions)}
            queues["list"] = Queue(self.pool, self._sessions, batch_calls=1, width=CONCURRENT_LISTS)
            self._queues[scope] = queues
        return queues[kind]

    def spawn(self, work: Work) -> bool:
        """Starts work in the background, which must end soon after the client is closed."""
        try:
            return self._spawn(self.runtime, self.runtime.scope(), work)
        except RuntimeError:  # no event loop is running
            return False

    def clean_up(self, work: Callable[[Gateways], Awaitable[object]]) -> None:
        """Finishes what a caller has abandoned. It gets a thread, where no cancellation or end of a loop reaches it."""
        if self.pool.is_inherited():
            return
        if (cleaner := self._cleaner) is None:
            cleaner = self._cleaner = Gateways(self.pool.fresh(THREADS), self.timeout)
            _CLEANING.add(self)

        async def job() -> None:
            await work(cleaner)
            cleaner.pool.close_idle(now())

        self._spawn(THREADS, None, job)

    def _spawn(self, runtime: Runtime, scope: Any, work: Work) -> bool:
        async def job() -> None:
            try:
                await work()
            finally:
                del self._jobs[work]
                for signal in self._joiners.copy():
                    signal.set()

        self._jobs[work] = scope
        if not (has_started := runtime.spawn(job)):
            del self._jobs[work]
        return has_started

    async def _join(self, runtime: Runtime, scope: Any) -> None:
        if sys.is_finalizing() or self.pool.is_inherited():
            return
        signal, deadline = runtime.signal(), now() + EXIT_LIMIT
        self._joiners.add(signal)
        while now() < deadline and scope in self._jobs.copy().values():
            await signal.wait(deadline - now())
        self._joiners.discard(signal)

    async def close(self) -> None:
        self.pool.close()
        for signal in self._sleepers.copy():
            signal.set()
        if self.runtime is not THREADS:  # a loop must not be closed with pending tasks
            await self._join(self.runtime, self.runtime.scope())
        await self._join(self.runtime, None)


_CLEANING: WeakSet[Gateways] = WeakSet()


@atexit.register
def _finish_cleanups() -> None:
    for gateways in list(_CLEANING):
        run(gateways._join(THREADS, None))


class Config:
    """A client's arguments, from which each process gets its own Gateways."""

    def __init__(
        self,
        runtime: Runtime,
        endpoints: str | Sequence[str] | None,
        credentials_dir: str | os.PathLike[str] | None,
        timeout: float,
        trace: Trace | None,
        traceparent: Traceparent | None,
        token_file: str | os.PathLike[str] | None,
        user: str | None,
    ) -> None:
        if not timeout > 0:
            raise ValueError(f"timeout must be positive, not {timeout}")
        self._timeout, self._trace, self._traceparent = timeout, trace, traceparent
        pool = Pool(runtime, *locate(endpoints, credentials_dir, token_file, user))
        self._gateways = Gateways(pool, timeout, traceparent)
        self._inherited: list[Gateways] = []
        """A child keeps these sockets open, because an event loop that it has inherited may know their numbers."""

    @property
    def gateways(self) -> Gateways:
        if (old := self._gateways).pool.is_inherited():
            self._inherited.append(old)
            self._gateways = Gateways(old.pool.fresh(old.runtime), self._timeout, self._traceparent)
            self._gateways.pool.is_closed, self._gateways.login = old.pool.is_closed, old.login
        return self._gateways

    def deadline(self, timeout: float | None) -> float:
        if timeout is not None and math.isnan(timeout):
            raise ValueError("timeout is not a number")
        return now() + (self._timeout if timeout is None else timeout)

    def trace(self, operation: str, key: Data) -> AbstractContextManager[object]:
        return UNTRACED if self._trace is None else self._trace(operation, to_text(to_bytes(key)))
