"""HTTP/1.1 on non-blocking sockets, which belong to no thread or event loop. No redirect or proxy is followed."""

import os
import socket
import ssl
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

import h11

from ._credentials import Credentials
from ._runtime import THREADS, Runtime, is_ready, now
from ._trust import Trust
from ._version import __version__

CONNECT_LIMIT = 5.0
KEEP_ALIVE = 4.0
"""Less than the 5 s after which some servers close an idle connection."""
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Endpoint:
    def __init__(self, text: str) -> None:
        if "@" in text:
            raise ValueError("an endpoint must not have a user name or password")
        url = urlsplit(text)
        if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or set("?#, ") & set(text):
            raise ValueError(f"endpoint {text!r} is not a URL such as https://demo-gateway.rhea.svc")
        self.url, self.path, self.is_tls = text.rstrip("/"), url.path.rstrip("/"), url.scheme == "https"
        self.host, self.port = url.hostname.encode("idna"), url.port or (443 if self.is_tls else 80)
        self.authority = url.netloc.encode("idna")


class Connection:
    """One caller uses it at a time. Its methods raise OSError, and `receive` can go on after a TimeoutError."""

    def __init__(self, pool: Pool, endpoint: Endpoint, sock: socket.socket, trust: Trust | None) -> None:
        self._pool, self.endpoint, self.sock, self.trust = pool, endpoint, sock, trust
        self._http = h11.Connection(h11.CLIENT)
        self.status = 0
        """0 until the head of the response has arrived."""
        self.headers: dict[str, str] = {}
        self.is_complete = False
        self.idle_since = 0.0

    def __del__(self) -> None:
        self.sock.close()

    async def _wait(self, to_write: bool, deadline: float) -> None:
        await self._pool.runtime.poll(self.sock, to_write, deadline - now())
        if self._pool.is_over():
            raise ConnectionAbortedError("the client is closed, or the process has forked")

    async def connect(self, address: Any, deadline: float) -> None:
        self.sock.setblocking(False)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(BlockingIOError):
            self.sock.connect(address)
        while not is_ready(self.sock, True):
            await self._wait(True, _ahead(deadline))
        if code := self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        if self.trust is None:
            return None
        name = self.endpoint.host.decode().removesuffix(".")
        self.sock = self.trust.context.wrap_socket(self.sock, server_hostname=name, do_handshake_on_connect=False)
        while True:
            try:
                self.sock.do_handshake()
                return self.trust.verify(self.sock)
            except WOULD_BLOCK as blocked:
                await self._wait(isinstance(blocked, ssl.SSLWantWriteError), _ahead(deadline))

    async def send(self, method: str, target: str, headers: dict[str, str], body: bytes, deadline: float) -> None:
        fields: list[Any] = [(b"Host", self.endpoint.authority), *self._pool.headers(self.endpoint), *headers.items()]
        if method != "GET":
            fields.append((b"Content-Length", b"%d" % len(body)))
        self.status, self.is_complete = 0, False
        data = self._http.send(h11.Request(method=method, target=self.endpoint.path + target, headers=fields))
        if body:
            data += self._http.send(h11.Data(data=body))
        rest = memoryview(data + self._http.send(h11.EndOfMessage()))
        while True:
            try:
                rest = rest[self.sock.send(rest) :]
            except WOULD_BLOCK:
                pass
            except ConnectionError, ssl.SSLEOFError:
                return  # the server may have said why, as with a 413
            if not rest:
                return
            await self._wait(True, _ahead(deadline))

    async def receive(self, deadline: float) -> bytes:
        """Waits for more of the response, and returns the new part of its body, which may be empty."""
        while True:
            await self._wait(False, deadline)
            try:
                self._http.receive_data(self.sock.recv(1 << 16))  # more than a TLS record, so none is left half read
                break
            except WOULD_BLOCK:
                _ahead(deadline)
        parts = []
        try:
            while not self.is_complete and (event := self._http.next_event()) is not h11.NEED_DATA:
                if type(event) is h11.Data:
                    parts.append(event.data)
                elif type(event) is h11.Response:
                    self.status = event.status_code
                    self.headers = {name.decode(): value.decode("latin1") for name, value in event.headers}
                else:
                    self.is_complete = type(event) is h11.EndOfMessage
        except h11.RemoteProtocolError as error:
            is_closed = self._http.trailing_data[1]
            raise ConnectionError("the connection was closed" if is_closed else f"bad HTTP: {error}") from None
        return b"".join(parts)

    def release(self) -> None:
        """Keeps the connection for another request if its response was read to the end, and otherwise closes it."""
        http, pool = self._http, self._pool
        if pool.is_over() or not http.our_state is http.their_state is h11.DONE or any(http.trailing_data):
            return self.close()
        http.start_next_cycle()
        self.idle_since = now()
        return pool.idle.append(self)

    def interrupt(self) -> None:
        """Wakes the connection's user, and hangs up even if a forked child has a copy. Any thread may call it."""
        if not self._pool.is_inherited():
            with suppress(OSError):
                socket.socket.shutdown(self.sock, socket.SHUT_RDWR)  # that of SSLSocket would switch off TLS

    def close(self) -> None:
        if not self._pool.is_inherited():
            self.interrupt()
            self._pool.open.discard(self)
            self.sock.close()


def _ahead(deadline: float) -> float:
    if now() >= deadline:
        raise TimeoutError("timed out")
    return deadline


class Pool:
    """The connections of one process. It takes no lock, so that a finalizer or a signal handler can use it."""

    def __init__(self, runtime: Runtime, endpoints: Sequence[Endpoint], credentials: Credentials) -> None:
        self.runtime, self._endpoints, self._credentials = runtime, endpoints, credentials
        self._pid = os.getpid()
        self.is_closed = False
        self.turn = 0
        """Counts the failovers, and so chooses the endpoint."""
        self.open: set[Connection] = set()
        self.idle: deque[Connection] = deque()

    def fresh(self, runtime: Runtime) -> Pool:
        """A pool for the same gateways that shares nothing with this one."""
        pool = Pool(runtime, self._endpoints, self._credentials.copy())
        pool.turn = self.turn
        return pool

    def is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def is_over(self) -> bool:
        return self.is_closed or self._pid != os.getpid()

    def endpoint(self, turn: int) -> Endpoint:
        return self._endpoints[turn % len(self._endpoints)]

    def fail_over(self, turn: int, is_silent: bool = False) -> None:
        """Moves on to the next endpoint, once for all the requests that have failed in this turn."""
        if turn == self.turn:
            self.turn = turn + 1
            if is_silent:  # behind one address, the idle connections may lead to the same dead gateway
                self.close_idle(now())

    def headers(self, endpoint: Endpoint) -> list[tuple[str, str]]:
        headers = [("User-Agent", f"rhea-python/{__version__}")]
        if endpoint.is_tls and (token := self._credentials.token()):
            headers.append(("Authorization", f"Bearer {token}"))
        if endpoint.is_tls and (user := self._credentials.user):
            headers.append(("Rhea-User", user))
        return headers

    def close(self) -> None:
        self.is_closed = True
        self.close_idle(now())
        for connection in self.open.copy():
            connection.interrupt()

    def close_idle(self, since: float) -> None:
        with suppress(IndexError):
            while self.idle[0].idle_since <= since:
                self.idle.popleft().close()

    async def take(self, turn: int, deadline: float) -> Connection:
        """Returns an idle connection or a new one. Raises OSError."""
        if self.is_over():
            raise ConnectionAbortedError("the client is closed, or the process has forked")
        endpoint = self.endpoint(turn)
        trust = self._credentials.trust() if endpoint.is_tls else None
        self.close_idle(now() - KEEP_ALIVE)
        with suppress(IndexError):
            while idle := self.idle.pop():
                if idle.endpoint is endpoint and idle.trust is trust and not is_ready(idle.sock, False):
                    return idle
                idle.close()
        deadline = min(deadline, now() + CONNECT_LIMIT)
        addresses = await self._resolve(endpoint, deadline)
        while True:
            family, kind, _, _, address = addresses.pop(0)
            try:
                connection = Connection(self, endpoint, socket.socket(family, kind), trust)
                try:
                    self.open.add(connection)
                    await connection.connect(address, now() + (deadline - now()) / (len(addresses) + 1))
                except BaseException:
                    connection.close()
                    raise
                return connection
            except OSError as error:
                if not addresses or isinstance(error, ssl.SSLError) or self.is_over():
                    raise

    async def _resolve(self, endpoint: Endpoint, deadline: float) -> list[Any]:
        """A lookup has no time limit, so it gets a thread. asyncio's executor ends with the main thread."""
        with suppress(socket.gaierror):
            return socket.getaddrinfo(endpoint.host, endpoint.port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)
        outcome: list[list[Any] | OSError] = []
        done = self.runtime.signal()

        async def look_up() -> None:
            try:
                outcome.append(socket.getaddrinfo(endpoint.host, endpoint.port, 0, socket.SOCK_STREAM))
            except OSError as error:
                outcome.append(error)
            done.set()

        if not THREADS.spawn(look_up):
            await look_up()
        while not outcome:
            await done.wait(_ahead(deadline) - now())
        if isinstance(outcome[0], OSError):
            raise outcome[0]
        return outcome[0]
