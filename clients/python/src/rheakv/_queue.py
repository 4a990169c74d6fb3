"""Sends waiting calls together (docs/internals/batches.md).

Nothing runs in the background. The first caller in the queue sends a batch and reads its response. When that caller
leaves, with its result or without, another caller of the batch reads on. The last one releases the connection.
"""

import asyncio
import math
import threading
from collections import OrderedDict
from contextlib import suppress

from ._connections import Connection, Pool
from ._request import BATCH_TYPE, Reply, Request, ResultParser
from ._runtime import Signal, now
from ._sessions import Sessions

BATCH_CALLS = 256
BATCH_BYTES = 256 << 10
FIELD_BYTES = 160
"""What a call's line has besides its target."""
PACE = 0.005
END_LIMIT = 0.02
"""How long the last caller waits for the end of a response, which saves the connection."""


class _Call:
    __slots__ = ("batch", "deadline", "index", "reply", "request", "signal")

    def __init__(self, request: Request, deadline: float, signal: Signal) -> None:
        self.request, self.deadline, self.signal = request, deadline, signal
        self.batch: _Batch | None = None
        self.index = 0
        self.reply: Reply | None = None

    def finish(self, reply: Reply) -> None:
        self.reply = self.reply or reply
        self.signal.set()


class _Batch:
    def __init__(self, connection: Connection, turn: int, reader: _Call) -> None:
        self.connection, self.turn, self.reader, self.left = connection, turn, reader, now()
        self.calls: dict[int, _Call] = {}
        """Those whose callers still wait for a result."""
        self._plain: Request | None = None
        """A lone read is an ordinary request, which is cheaper, and which a proxy may repeat."""
        self._results = ResultParser()
        self._body: list[bytes] = []

    async def send(self, lines: list[tuple[Request, bytes]], deadline: float) -> None:
        request = lines[0][0]
        if len(lines) == 1 and request.method == "GET":
            self._plain = request
            await self.connection.send("GET", request.current_target(), request.headers, b"", deadline)
        else:
            body = b"".join([part for each, line in lines for part in (line, each.body)])
            await self.connection.send("POST", "/v1/batch", {"content-type": BATCH_TYPE}, body, deadline)

    async def receive(self, deadline: float) -> None:
        connection = self.connection
        chunk = await connection.receive(deadline)
        if self._plain or connection.status != 200 or connection.headers.get("content-type") != BATCH_TYPE:
            self._body.append(chunk)
            if connection.is_complete:
                reply = Reply(connection.status, connection.headers, b"".join(self._body), self.turn)
                reply.is_success &= self._plain is not None and self._plain.is_answered_by(reply)
                self.finish(reply)
            return
        try:
            results = self._results.feed(chunk, self.turn)
        except ValueError as error:
            raise ConnectionError(f"the response to a batch is malformed: {error}") from None
        for index, reply in results:
            if call := self.calls.pop(index, None):
                call.finish(reply)
        if connection.is_complete:
            if self.calls:
                raise ConnectionError("the response ended without the call's result")
        elif results and not self.calls:
            with suppress(OSError):
                await connection.receive(min(deadline, now() + END_LIMIT))

    def finish(self, reply: Reply) -> None:
        calls, self.calls = self.calls, {}
        for call in calls.copy().values():
            call.finish(reply)


class Queue:
    """Sends at once with fewer than `width` batches in flight, and otherwise at a falling rate."""

    def __init__(self, pool: Pool, sessions: Sessions, batch_calls: int = BATCH_CALLS, width: int = 2) -> None:
        self._pool, self._sessions, self._batch_calls, self._width = pool, sessions, batch_calls, width
        self._mutex = threading.Lock()
        self._waiting: OrderedDict[_Call, None] = OrderedDict()
        self._in_flight = 0
        self._next_send = 0.0

    async def attempt(self, request: Request, limit: float, deadline: float) -> Reply:
        """Sends the request once. `limit` counts from when it has left the queue."""
        call = _Call(request, deadline, self._pool.runtime.signal())
        try:
            with self._mutex:
                self._waiting[call] = None
            while call.reply is None:
                batch, time = call.batch, now()
                until = min(deadline, (time if batch is None else batch.left) + limit)
                if self._pool.is_over():
                    return Reply.lost(ConnectionAbortedError("the client is closed"), -1)
                if batch is not None and batch.reader is call:
                    await self._receive(batch, until)
                elif time >= until:
                    return Reply.lost(TimeoutError("timed out"), -1 if batch is None else batch.turn)
                elif (delay := self._delay(call)) > 0:
                    await call.signal.wait(min(until - time, delay))
                else:
                    await self._send(call, until)
            return call.reply
        finally:
            try:
                self._leave(call)
            except BaseException:  # an interrupt, after which the others would wait for this call
                self._leave(call)
                raise

    def _delay(self, call: _Call) -> float:
        with self._mutex:
            if call is not next(iter(self._waiting), None):
                return math.inf
            return 0 if self._in_flight < self._width else self._next_send - now()

    async def _send(self, first: _Call, until: float) -> None:
        """The calls stay in the queue until there is a connection, so they lose nothing if `first` gives up."""
        await self._pool.runtime.gather()
        turn = self._pool.turn
        try:
            connection = await self._pool.take(turn, until)
        except OSError as error:
            with self._mutex:
                for call in self._waiting if now() < first.deadline else [first]:
                    call.finish(Reply.lost(error, turn))
            return
        batch = _Batch(connection, turn, first)
        try:
            await batch.send(self._fill(batch), until)
        except OSError as error:
            batch.finish(Reply.lost(error, turn))
        except BaseException:
            batch.finish(_interrupted())
            raise

    def _fill(self, batch: _Batch) -> list[tuple[Request, bytes]]:
        """Makes the lines under the mutex, because a caller that leaves afterwards ends its write's identity."""
        calls: list[_Call] = []
        size, date = 0, self._sessions.date()
        with self._mutex:
            for call in self._waiting:
                size += len(call.request.target) + len(call.request.body) + FIELD_BYTES
                if calls and (size > BATCH_BYTES or len(calls) == self._batch_calls):
                    break
                if call is batch.reader or (call.reply is None and call.deadline > batch.left):
                    calls.append(call)
            self._in_flight += 1
            self._next_send = batch.left + PACE * self._in_flight
            for index, call in enumerate(calls):
                request = call.request
                if request.identity is None:
                    request.sent = batch.left
                    if request.needs_identity:
                        request.identity = self._sessions.begin(batch.left, date)
                request.sends += 1
                call.batch, call.index, batch.calls[index] = batch, index, call
                del self._waiting[call]
            self._wake_first()
            return [(call.request, call.request.line()) for call in calls]

    async def _receive(self, batch: _Batch, until: float) -> None:
        try:
            await batch.receive(until)
            if now() >= until and batch.reader.reply is None:
                raise TimeoutError("timed out")
        except TimeoutError as error:
            if error.errno is None:  # the reader's own limit
                batch.reader.finish(Reply.lost(error, batch.turn))
            else:
                batch.finish(Reply.lost(error, batch.turn))
        except OSError as error:
            batch.finish(Reply.lost(error, batch.turn))
        except asyncio.CancelledError:
            raise  # it comes only during a wait, so another caller can read on
        except BaseException:
            batch.finish(_interrupted())
            raise

    def _wake_first(self) -> None:
        if self._waiting:
            next(iter(self._waiting)).signal.set()

    def _leave(self, call: _Call) -> None:
        if self._pool.is_inherited():
            return  # a thread that the child lacks may hold the mutex
        with self._mutex:
            if call in self._waiting:
                del self._waiting[call]
                self._wake_first()
            if (batch := call.batch) is None:
                return
            call.batch = None  # leaves no cycle for the garbage collector
            batch.calls.pop(call.index, None)
            if batch.reader is not call:
                return
            if batch.calls:
                batch.reader = next(reversed(batch.calls.values()))
                batch.reader.signal.set()
                return
            self._in_flight -= 1
            self._next_send = 0
            batch.connection.release()
            self._wake_first()


def _interrupted() -> Reply:
    """An exception such as KeyboardInterrupt can come between any two steps, so the connection is of no more use."""
    return Reply.lost(ConnectionAbortedError("the caller that served the batch was interrupted"), -1)
