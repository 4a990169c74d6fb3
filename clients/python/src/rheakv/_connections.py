"""HTTP connections, with credentials from files that may be replaced at any time."""

import os
import ssl
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import httpx

from ._version import __version__

POD_CREDENTIALS = Path("/var/run/rhea")


class Connections:
    """A connection pool, which is replaced when the certificates change."""

    def __init__(self, directory: str | os.PathLike[str] | None) -> None:
        self._directory = POD_CREDENTIALS if directory is None else Path(directory).absolute()
        if directory is not None and not any(map(self._read, ("ca.crt", "token", "tls.crt"))):
            raise ValueError(f"the directory {directory} has no ca.crt, token or tls.crt")
        self._certificates: list[bytes | None] | None = None
        self._pool: httpx.AsyncHTTPTransport | None = None
        self._users = Counter[httpx.AsyncHTTPTransport]()

    def _read(self, name: str) -> bytes | None:
        try:
            return (self._directory / name).read_bytes()
        except FileNotFoundError:
            return None

    def _current_pool(self, is_tls: bool) -> httpx.AsyncHTTPTransport:
        certificates = [self._read(name) for name in ("ca.crt", "tls.crt", "tls.key")] if is_tls else None
        if self._pool is not None and certificates in (None, self._certificates):
            return self._pool
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if certificates is not None:
            try:
                if certificates[0] is None:
                    context.load_default_certs()
                else:
                    context.load_verify_locations(self._directory / "ca.crt")
                if certificates[1] is not None:
                    context.load_cert_chain(self._directory / "tls.crt", self._directory / "tls.key")
            except OSError as error:
                raise OSError(f"cannot use the certificates in {self._directory}: {error}") from error
        # With a limit on connections, watches and waits for locks could keep a renewal from being sent.
        limits = httpx.Limits(max_connections=None, max_keepalive_connections=64)
        self._certificates, self._pool = certificates, httpx.AsyncHTTPTransport(verify=context, limits=limits)
        self._users[self._pool] = 0
        return self._pool

    @asynccontextmanager
    async def open(self, request: httpx.Request) -> AsyncIterator[httpx.Response]:
        """Sends a request. Redirects are not followed, and no proxy is used."""
        is_tls = request.url.scheme == "https"
        request.headers["User-Agent"] = f"rhea-python/{__version__}"
        if is_tls and (token := self._read("token")):
            request.headers["Authorization"] = f"Bearer {token.decode().strip()}"
        pool = self._current_pool(is_tls)
        self._users[pool] += 1
        try:
            response = await pool.handle_async_request(request)
            try:
                yield response
            finally:
                await response.aclose()
        finally:
            self._users[pool] -= 1
            await self._close_unused()

    async def discard(self) -> None:
        """Closes the pool once its requests have ended. Later requests get a new one."""
        self._pool = None
        await self._close_unused()

    async def _close_unused(self) -> None:
        unused = [pool for pool, users in self._users.items() if users == 0 and pool is not self._pool]
        for pool in unused:
            del self._users[pool]
        for pool in unused:
            await pool.aclose()
