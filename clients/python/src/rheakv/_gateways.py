"""Sends requests to the gateways, with retries."""

import asyncio
import json
import logging
import math
import os
import random
import time
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from itertools import count
from typing import Any
from urllib.parse import urlencode, urlsplit

import httpx

from ._connections import Connections
from ._errors import OutcomeUnknownError, RheaError, UnavailableError
from ._events import Event, EventParser
from ._request import AttemptError, Request, Response, uuid7

IDLE_LIMIT = 30.0
"""Three of a gateway's heartbeats."""
CONNECT_LIMIT = 5.0
CONCURRENT_CALLS = 32
"""httpx's work per request grows with its connections, so a larger burst would only delay renewals."""

logger = logging.getLogger("rheakv")


def backoff(failures: int) -> float:
    """Grows from about 20 ms to about 1 s."""
    return random.uniform(0.01, 0.02) * (1 << min(failures, 6))


def attempt_limit(deadline: float) -> float:
    """Leaves time to try another gateway if one hangs."""
    return min(max((deadline - time.monotonic()) * 0.4, 1), IDLE_LIMIT)


class Gateways:
    def __init__(
        self, endpoints: str | Sequence[str], credentials_dir: str | os.PathLike[str] | None, timeout: float
    ) -> None:
        self._endpoints = [each.rstrip("/") for each in ([endpoints] if isinstance(endpoints, str) else endpoints)]
        if not self._endpoints:
            raise ValueError("there are no endpoints: give the URL of a gateway")
        for endpoint in self._endpoints:
            url = urlsplit(endpoint)
            if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or set("?#@, ") & set(endpoint):
                raise ValueError(f"endpoint {endpoint!r} is not a URL such as https://demo-gateway.rhea.svc")
            if url.scheme == "http" and credentials_dir is not None:
                raise ValueError(f"credentials are not sent to {endpoint}: use https")
        if not timeout > 0:
            raise ValueError(f"timeout must be positive, not {timeout}")
        self.timeout = timeout
        self._turn = 0
        self._connections = Connections(credentials_dir)
        self._slots = asyncio.Semaphore(CONCURRENT_CALLS)
        self._is_closed = False
        self._limits: set[asyncio.Timeout] = set()

    def deadline(self, timeout: float | None) -> float:
        return time.monotonic() + (self.timeout if timeout is None else timeout)

    async def close(self) -> None:
        self._is_closed = True
        for limit in self._limits:
            if not limit.expired():
                limit.reschedule(0)
        await self._connections.discard()

    @asynccontextmanager
    async def _limit(self, seconds: float) -> AsyncIterator[None]:
        """Raises TimeoutError after this time, or when the client is closed."""
        async with asyncio.timeout(0 if self._is_closed else seconds) as limit:
            self._limits.add(limit)
            try:
                yield
            finally:
                self._limits.remove(limit)

    async def sleep(self, seconds: float) -> None:
        """Ends early if the client is closed."""
        with suppress(TimeoutError):
            async with self._limit(seconds):
                await asyncio.Future()

    def _is_over(self, deadline: float) -> bool:
        return self._is_closed or time.monotonic() >= deadline

    def _gave_up(self, last: AttemptError | None) -> RheaError:
        if self._is_closed:
            return RheaError("CLOSED", "the client is closed")
        error = UnavailableError("UNAVAILABLE", "timed out" + (f"; last failure: {last.error.detail}" if last else ""))
        error.__cause__ = last.error if last else None
        return error

    async def _fail_over(self, turn: int, failure: AttemptError, failures: int, deadline: float) -> None:
        """Moves on to the next endpoint, once for all the requests that have failed on this one, and backs off."""
        if turn == self._turn:
            self._turn += 1
            if isinstance(failure.error.__cause__, TimeoutError):
                # Behind one address, the idle connections may lead to the same dead gateway.
                await self._connections.discard()
        await self.sleep(min(max(backoff(failures), failure.retry_after), deadline - time.monotonic()))

    async def send(self, request: Request, deadline: float) -> Response:
        """Sends the request until it has a final answer or the deadline passes."""
        async with AsyncExitStack() as stack:
            if not (request.is_renewal or request.wait):
                try:
                    async with self._limit(deadline - time.monotonic()):
                        await stack.enter_async_context(self._slots)
                except TimeoutError:
                    raise self._gave_up(None) from None
            return await self._retry(request, deadline)

    async def _retry(self, request: Request, deadline: float) -> Response:
        needs_key = request.method != "GET" and not request.is_renewal
        limit = attempt_limit(deadline) + request.wait
        last: AttemptError | None = None
        is_unknown = False  # whether any attempt may have been applied
        for failures in count():
            if self._is_over(deadline):
                error = self._gave_up(last)
                break
            if not is_unknown:
                sent = time.monotonic()
                if needs_key:
                    request.headers["Idempotency-Key"] = uuid7()
            turn = self._turn
            try:
                return await self._attempt(request, turn, min(limit, deadline - time.monotonic()), sent)
            except AttemptError as failure:
                is_unknown = needs_key and (is_unknown or failure.maybe_applied)
                if not failure.is_temporary:
                    error = failure.error
                    # These are the write's recorded result. Any other refusal says nothing about an earlier attempt.
                    is_unknown &= type(error) is RheaError and error.code != "NOT_FOUND"
                    if turn == self._turn and error.code in ("UNAVAILABLE", "UNEXPECTED_RESPONSE"):
                        self._turn += 1
                    break
                if last is None or not self._is_over(deadline):
                    last = failure
                await self._fail_over(turn, failure, failures, deadline)
        if is_unknown:
            raise OutcomeUnknownError(error.code, error.detail) from error.__cause__
        raise error

    async def _attempt(self, request: Request, turn: int, limit: float, sent: float) -> Response:
        async with AsyncExitStack() as stack:
            response = await self._open(stack, request, turn, limit, whole=True)
        if request.path.startswith("kv/"):
            if request.method == "DELETE" or "ETag" in response.headers:
                return Response(response.headers, response.content, {}, sent)
        elif response.status_code == 204:
            return Response(response.headers, b"", {}, sent)
        elif response.headers.get("Content-Type", "").startswith("application/json"):
            return Response(response.headers, b"", response.json(), sent)
        raise AttemptError.from_response(self._endpoint(turn), response.status_code, response.content)

    def _endpoint(self, turn: int) -> str:
        return self._endpoints[turn % len(self._endpoints)]

    async def _open(
        self, stack: AsyncExitStack, request: Request, turn: int, limit: float, *, whole: bool
    ) -> httpx.Response:
        """Returns a successful response, which the stack closes."""
        endpoint, maybe_sent = self._endpoint(turn), False

        async def trace(name: str, _: object) -> None:
            nonlocal maybe_sent
            maybe_sent |= not name.startswith("connection.")

        query = urlencode({name: value for name, value in request.query.items() if value is not None})
        outgoing = httpx.Request(
            request.method,
            f"{endpoint}/v1/{request.path}?{query}",
            headers=request.headers,
            content=request.body,
            extensions={"trace": trace, "timeout": {"connect": CONNECT_LIMIT}},
        )
        try:
            async with self._limit(limit):
                response = await stack.enter_async_context(self._connections.open(outgoing))
                if whole or not response.is_success:
                    await response.aread()
        except (httpx.RequestError, OSError) as error:
            raise AttemptError.from_connection(endpoint, error, maybe_sent) from None
        if response.is_success:
            return response
        failure = AttemptError.from_response(endpoint, response.status_code, response.content)
        if response.status_code == 429 and (seconds := response.headers.get("Retry-After", "")).isdecimal():
            failure.retry_after = int(seconds)
        raise failure

    async def follow(self, request: Request, deadline: float = math.inf) -> AsyncGenerator[tuple[Event, Any]]:
        """Yields each event with its parsed data, and reconnects after the last one."""
        last: AttemptError | None = None
        failures, has_started = 0, False
        while not self._is_over(deadline):
            turn, events = self._turn, 0
            try:
                limit = min(attempt_limit(deadline), deadline - time.monotonic())
                async with aclosing(self._stream(request, turn, limit)) as stream:
                    async for event in stream:
                        has_started, events = True, events + 1
                        if events > 1:  # every stream has a first event, also one that fails right after it
                            failures = 0
                        if event.id:
                            request.headers["Last-Event-ID"] = event.id
                        yield event, json.loads(event.data)
            except AttemptError as failure:
                # An open stream ends with a 401 when its token expires. A CA that was good may be in rotation.
                is_resumable = {507: True, 401: events > 0, 0: has_started}.get(failure.status, False)
                if not (failure.is_temporary or is_resumable):
                    raise failure.error from failure.error.__cause__
                if failures == 3:
                    logger.warning("a watch is interrupted, and keeps reconnecting: %s", failure.error)
                last, failures = failure, failures + 1
                await self._fail_over(turn, failure, failures - 1, deadline)
        raise self._gave_up(last)

    async def _stream(self, request: Request, turn: int, limit: float) -> AsyncGenerator[Event]:
        endpoint, parser = self._endpoint(turn), EventParser()
        async with AsyncExitStack() as stack:
            response = await self._open(stack, request, turn, limit, whole=False)
            if not response.headers.get("Content-Type", "").startswith("text/event-stream"):
                raise AttemptError.from_response(endpoint, response.status_code, b"")
            chunks = response.aiter_bytes()
            while True:
                try:
                    # Only a read is timed, so that a slow consumer does not count as a silent gateway.
                    async with self._limit(limit):
                        chunk = await anext(chunks, None)
                    if chunk is None:
                        raise ConnectionError("the stream has ended")
                except (httpx.RequestError, OSError) as error:
                    raise AttemptError.from_connection(endpoint, error, False) from None
                limit = IDLE_LIMIT
                for event in parser.feed(chunk):
                    if event.name == "problem":
                        raise AttemptError.from_response(endpoint, response.status_code, event.data)
                    yield event
