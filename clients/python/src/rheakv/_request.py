"""A request, and what its failures mean."""

import base64
import json
import os
import re
import ssl
import time
import uuid
from dataclasses import dataclass, field
from typing import Any, Self

import httpx

from ._errors import ERRORS, ConditionFailedError, RheaError
from ._values import Data, Json, to_bytes

TEMPORARY_STATUSES = (408, 429, 500, 502, 503, 504)


@dataclass
class Request:
    method: str
    path: str
    query: dict[str, Any] = field(default_factory=dict)
    """Parameters that are None are left out."""
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    is_renewal: bool = False
    """A renewal is safe to repeat, so it needs no Idempotency-Key."""
    wait: float = 0
    """How long the gateway may hold the request."""

    @classmethod
    def on_key(cls, method: str, route: str, key: Data, **query: object) -> Self:
        """Encodes the key, because proxies rewrite paths with "//" or "..", and so does httpx."""
        encoded = base64.urlsafe_b64encode(to_bytes(key)).decode()
        return cls(method, f"{route}/{encoded}", {"keyEncoding": "base64url", **query})

    @classmethod
    def on_range(cls, path: str, prefix: Data, start: Data, end: Data, **query: object) -> Self:
        bounds = {"prefix": to_bytes(prefix), "start": to_bytes(start), "end": to_bytes(end)}
        given = {name: data for name, data in bounds.items() if data} or {"prefix": b""}
        return cls("GET", path, {**given, **query})

    @classmethod
    def post(cls, path: str, body: Json) -> Self:
        return cls("POST", path, headers={"Content-Type": "application/json"}, body=json.dumps(body).encode())

    def only_if(self, version: str | None, absent: bool = False) -> Self:
        if version is not None:
            if not (version.isascii() and version.isprintable()) or '"' in version:
                raise ValueError(f"{version!r} is not a version")
            self.headers["If-Match"] = f'"{version}"'
        if absent:
            self.headers["If-None-Match"] = "*"
        return self


@dataclass(frozen=True)
class Response:
    headers: httpx.Headers
    body: bytes
    json: Json
    sent: float
    """On the monotonic clock, and no later than the attempt that was applied."""

    @property
    def version(self) -> str:
        """A proxy that compresses may have added W/ or a suffix."""
        return re.sub(r'^(?:W/)?"(v\w+-\w+)(?:-gzip|-br|-zstd)?"$', r"\1", self.headers["ETag"])


@dataclass
class AttemptError(Exception):
    """One attempt has failed."""

    error: RheaError
    is_temporary: bool
    maybe_applied: bool
    status: int = 0
    retry_after: float = 0

    @classmethod
    def from_response(cls, endpoint: str, status: int, body: bytes) -> Self:
        try:
            problem = json.loads(body)
            error = ERRORS.get(problem["code"], RheaError)(problem["code"], problem["detail"])
            status, maybe_applied = problem["status"], problem["maybeApplied"]
        except (ValueError, TypeError, KeyError):  # from a proxy, or another kind of server
            error = RheaError("UNEXPECTED_RESPONSE", f"{endpoint} answered {status}: {body[:200]!r}")
            maybe_applied = not 300 <= status < 500
        if isinstance(error, ConditionFailedError):
            error.failed_check = problem.get("failedCheck")
        return cls(error, status in TEMPORARY_STATUSES, maybe_applied, status)

    @classmethod
    def from_connection(cls, endpoint: str, cause: Exception, maybe_sent: bool) -> Self:
        root: BaseException | None = cause
        while root is not None and not isinstance(root, ssl.SSLCertVerificationError):
            root = root.__cause__ or root.__context__
        error = RheaError("UNAVAILABLE", f"{endpoint}: {str(cause) or type(cause).__name__}")
        error.__cause__ = cause
        return cls(error, root is None, maybe_sent)


def uuid7() -> str:
    """RFC 9562, section 5.7."""
    raw = bytearray((time.time_ns() // 1_000_000).to_bytes(6) + os.urandom(10))
    raw[6], raw[8] = raw[6] & 0x0F | 0x70, raw[8] & 0x3F | 0x80
    return str(uuid.UUID(bytes=bytes(raw)))
