"""A stream of events that outlasts its connections, and reports outages."""

import inspect
import math
from collections import deque
from collections.abc import Callable

from ._connections import Connection
from ._errors import RheaError, UnavailableError
from ._events import Event, EventParser
from ._gateways import IDLE_LIMIT, Config, attempt_limit, backoff, logger
from ._request import Failure, Reply, Request
from ._runtime import now

STALE_AFTER = 5.0
"""Shorter outages, such as elections and restarts, are not reported."""


def refuse_coroutines(*callbacks: object) -> None:
    for callback in filter(inspect.iscoroutinefunction, callbacks):
        raise TypeError(f"{callback!r} would not be awaited: give a plain function, which may start a task")


class Staleness:
    """Reports each outage once."""

    def __init__(
        self,
        subject: str,
        on_stale: Callable[[RheaError], object] | None = None,
        on_recovered: Callable[[], object] | None = None,
    ) -> None:
        refuse_coroutines(on_stale, on_recovered)
        self._subject, self._on_stale, self._on_recovered = subject, on_stale, on_recovered
        self.is_stale = False

    def begin(self, cause: RheaError) -> None:
        if not self.is_stale:
            self.is_stale = True
            if self._on_stale is None:
                logger.warning("%s is stale, and keeps reconnecting: %s", self._subject, cause)
            else:
                self._on_stale(cause)

    def end(self) -> None:
        if self.is_stale:
            self.is_stale = False
            if self._on_recovered is not None:
                self._on_recovered()


class Stream:
    """Connects when it is first read, and reconnects after the last event. Its reader must close it."""

    def __init__(self, config: Config, request: Request, staleness: Staleness | None) -> None:
        self._config, self._gateways, self._request, self._staleness = config, config.gateways, request, staleness
        self._connection: Connection | None = None
        self._events: deque[Event] = deque()
        self._count = 0
        """The events that this connection has given."""
        self._turn, self._limit, self._parser, self._body = 0, 0.0, EventParser(), b""
        self._has_started, self._is_stopped = "last-event-id" in request.headers, False
        self._failures = 0
        self._last: Failure | None = None
        self._stale_at = now() + STALE_AFTER

    def stop(self) -> None:
        """Ends the reader's wait with the code CLOSED. Any thread may call it."""
        self._is_stopped = True
        if connection := self._connection:
            connection.interrupt()

    def close(self) -> None:
        connection, self._connection = self._connection, None
        self._events.clear()
        if connection is not None:
            connection.close()

    async def next(self, deadline: float = math.inf) -> Event:
        while True:
            if self._gateways is not self._config.gateways:  # a forked child goes on with its own connection
                self.close()
                self._gateways = self._config.gateways
            if self._is_stopped:
                raise RheaError("CLOSED", "the stream is closed")
            if self._gateways.pool.is_closed or now() >= deadline:
                raise self._gateways.gave_up(self._last)
            if not self._events:
                if reply := await self._read(deadline):
                    await self._fail(reply, deadline)
            elif (event := self._events.popleft()).name == "problem":
                await self._fail(Reply(200, {}, event.data, self._turn), deadline)
            else:
                self._has_started, self._count, self._stale_at = True, self._count + 1, math.inf
                if self._count > 1:  # every stream has a first event, also one that fails right after it
                    self._failures = 0
                if event.id:
                    self._request.headers["last-event-id"] = event.id
                self._gateways.login.accept()
                if self._staleness is not None:
                    self._staleness.end()
                return event

    async def _read(self, deadline: float) -> Reply | None:
        """Returns a failure, or None if there may be new events."""
        if now() >= self._stale_at:
            self._report(self._last.error if self._last else UnavailableError("UNAVAILABLE", "no gateway answers"))
        try:
            if (connection := self._connection) is None:
                self._turn, self._count, self._parser, self._body = self._gateways.pool.turn, 0, EventParser(), b""
                self._limit = min(now() + attempt_limit(deadline), deadline)
                connection = self._connection = await self._gateways.pool.take(self._turn, self._limit)
                await connection.send("GET", self._request.target, self._request.headers, b"", self._limit)
                return None
            if connection.is_complete:
                raise ConnectionError("the stream has ended")
            if self._count:  # only a read is timed, so that a slow consumer does not count as a silent gateway
                self._limit = now() + IDLE_LIMIT
            chunk = await connection.receive(min(self._limit, self._stale_at))
        except OSError as error:
            is_stale = isinstance(error, TimeoutError) and self._stale_at <= now() < self._limit
            return None if is_stale and self._connection else Reply.lost(error, self._turn)
        if connection.status == 200 and connection.headers.get("content-type", "").startswith("text/event-stream"):
            self._events += self._parser.feed(chunk)
            return None
        self._body += chunk
        return Reply(connection.status, connection.headers, self._body, self._turn) if connection.is_complete else None

    async def _fail(self, reply: Reply, deadline: float) -> None:
        self.close()
        if self._is_stopped or self._gateways.pool.is_over():
            return
        failure = self._last = self._gateways.failure(reply)
        if not (failure.is_temporary or (self._has_started and self._gateways.login.may_recover(failure.error))):
            raise failure.error
        if self._count:
            self._stale_at = now() + STALE_AFTER
            # In both cases, changes have been missing for about 30 s.
            if isinstance(reply.cause, TimeoutError) or failure.problem.get("code") == "UNAVAILABLE":
                self._report(failure.error)
        seconds, self._failures = max(backoff(self._failures), failure.retry_after), self._failures + 1
        await self._gateways.sleep(min(seconds, deadline - now()))

    def _report(self, cause: RheaError) -> None:
        self._stale_at = math.inf
        if self._staleness is not None:
            self._staleness.begin(cause)
