"""A call, its reply, and their form in a batch (docs/internals/batches.md)."""

import base64
import json
import re
import ssl
from dataclasses import dataclass, field
from typing import Any, Literal, Self
from urllib.parse import quote_from_bytes

from ._errors import ERRORS, ConditionFailedError, RheaError
from ._runtime import now
from ._sessions import Identity
from ._values import ANY_VERSION, Data, Json, require, to_bytes

BATCH_TYPE = "application/vnd.rhea.batch"
PAGE_TYPE = "application/vnd.rhea.page"
PROXY_OUTAGES = (408, 429, 500, 502, 503, 504)
"""The statuses of a proxy that are worth a retry. A gateway says so itself."""
ETAG = re.compile(r'(?:W/)?"(v\w+-\w+)(?:-gzip|-br|-zstd)?"')
"""A proxy that compresses may have added W/ or a suffix."""

VERSION = re.compile(r"[!#-+\--~]*")
"""Printable ASCII without the space, quote and comma, which would end its field."""

Kind = Literal["call", "renewal", "list", "wait"]


def to_query(query: Json) -> str:
    """Leaves out what is None."""
    text = ""
    for name, value in query.items():
        if isinstance(value, bool):
            text += f"&{name}={str(value).lower()}"
        elif value is not None:
            text += f"&{name}={value if isinstance(value, int) else quote_from_bytes(to_bytes(value), '')}"
    return text


@dataclass(slots=True)
class Request:
    method: str
    target: str
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    kind: Kind = "call"
    """Chooses its queue. A renewal is safe to repeat, so it needs no identity."""
    wait: float = 0
    """How long the gateway may hold the request."""
    waiting_since: float | None = None
    """When the caller first tried a lock, by which it keeps its place in the lock's queue."""
    identity: Identity | None = None
    """Given when a write is first sent."""
    sends: int = 0
    """How many attempts may have reached the network."""
    sent: float = 0
    """No later than the attempt that was applied."""

    @classmethod
    def on_key(cls, method: str, route: str, key: Data, **query: object) -> Self:
        """Encodes the key, because proxies rewrite paths with "//" or ".."."""
        encoded = base64.urlsafe_b64encode(to_bytes(key)).decode()
        return cls(method, f"/v1/{route}/{encoded}?keyEncoding=base64url{to_query(query)}")

    @classmethod
    def get(cls, route: str, query: Json, headers: dict[str, str]) -> Self:
        return cls("GET", f"/v1/{route}?{to_query(query)[1:]}", headers, kind="list")

    @classmethod
    def post(cls, route: str, body: Json) -> Self:
        return cls("POST", f"/v1/{route}", body=json.dumps(body).encode())

    def only_if(self, version: str | ANY_VERSION | None, absent: bool = False) -> Self:
        absent = require("if_absent", absent, bool) or version is None
        if version is not None and version is not ANY_VERSION:
            if not VERSION.fullmatch(require("if_version", version, str)):
                raise ValueError(f"{version!r} is not a version")
            if absent:
                raise ValueError("give either if_version or if_absent")
            self.headers["if-match"] = f'"{version}"'
        if absent:
            self.headers["if-none-match"] = "*"
        return self

    @property
    def needs_identity(self) -> bool:
        return self.method != "GET" and self.kind != "renewal"

    def end(self) -> None:
        """Lets the stores forget a write's result. It must not be sent again."""
        if identity := self.identity:
            self.identity = None
            identity.session.end(identity.number)

    def is_answered_by(self, reply: Reply) -> bool:
        """Tells a gateway's answer to a GET from the page of another server."""
        if self.target.startswith("/v1/kv/"):
            return "etag" in reply.headers or "rhea-at" in reply.headers
        if self.kind == "wait":
            return reply.status == 204
        return reply.headers.get("content-type", "").startswith(("application/json", PAGE_TYPE))

    def current_target(self) -> str:
        since = self.waiting_since
        return self.target if since is None else f"{self.target}&waitedMs={int((now() - since) * 1000)}"

    def line(self) -> bytes:
        """What comes before the body in a batch."""
        line = f"{self.method} {self.target} {len(self.body)}"
        for name, value in self.headers.items():
            line += f" {name}:{value}"
        return (f"{line} session:{self.identity}\n" if self.identity else f"{line}\n").encode()


class Reply:
    """What one attempt got. Without a response, `status` is 0 and `cause` says why."""

    __slots__ = ("body", "cause", "headers", "is_success", "status", "turn")

    def __init__(self, status: int, headers: dict[str, str], body: bytes, turn: int, cause: OSError | None = None):
        self.status, self.headers, self.body, self.cause = status, headers, body, cause
        self.is_success = 200 <= status < 300
        self.turn = turn
        """That of the pool when it was sent, or -1 if the endpoint is not to blame."""

    @classmethod
    def lost(cls, cause: OSError, turn: int) -> Self:
        return cls(0, {}, b"", turn, cause)

    @property
    def json(self) -> Any:
        return json.loads(self.body.decode())

    @property
    def version(self) -> str:
        etag = self.headers["etag"]
        return found[1] if (found := ETAG.fullmatch(etag)) else etag


class ResultParser:
    """Returns the complete results of a batch, with their indexes. Raises ValueError for anything else."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, chunk: bytes, turn: int) -> list[tuple[int, Reply]]:
        buffer, at, results = self._buffer, 0, []
        buffer += chunk
        while start := buffer.find(b"\n", at) + 1:
            if start == at + 1:  # a heartbeat
                at = start
                continue
            index, status, length, *fields = buffer[at : start - 1].decode("ascii").split(" ")
            if not length.isdecimal():
                raise ValueError(f"{length!r} is not a length")
            if (end := start + int(length)) > len(buffer):
                break
            headers = dict(each.split(":", 1) for each in fields)
            results.append((int(index), Reply(int(status), headers, bytes(buffer[start:end]), turn)))
            at = end
        del buffer[:at]
        return results


class Failure:
    """What a failed attempt means."""

    def __init__(self, reply: Reply, url: str) -> None:
        self.problem: Json = {}
        self.outcome: str | None = None
        """The gateway's verdict on a write: final, invalid, refused, partial or unknown."""
        seconds = reply.headers.get("retry-after", "")
        self.retry_after = int(seconds) if reply.status == 429 and seconds.isdecimal() else 0
        if reply.cause is not None:
            self.error = RheaError("UNAVAILABLE", f"{url}: {reply.cause}")
            self.error.__cause__ = reply.cause
            self.is_temporary = not isinstance(reply.cause, ssl.SSLCertVerificationError)
            self.error._is_login_refused = not self.is_temporary
            return
        try:
            problem = reply.json
            self.error = ERRORS.get(problem["code"], RheaError)(problem["code"], problem["detail"])
            self.problem, self.outcome = problem, problem.get("outcome")
            self.error._is_login_refused = "loginRefused" in problem
        except ValueError, TypeError, KeyError:  # from a proxy, or another kind of server
            self.error = RheaError("UNEXPECTED_RESPONSE", f"{url} answered {reply.status}: {reply.body[:200]!r}")
        if isinstance(self.error, ConditionFailedError):
            self.error.failed_check = self.problem.get("failedCheck")
        elif self.error.code == "UNKNOWN_PATH":
            advice = "check its path, or upgrade the cluster first"
            detail = f"{url} is not a gateway of Rhea 0.5.0 or later: {advice} ({self.error.detail})"
            self.error = RheaError("VERSION_UNSUPPORTED", detail)
        self.is_temporary = self.problem.get("retryable", reply.status in PROXY_OUTAGES)
        self.error._is_lasting = self.outcome == "refused" and not (self.is_temporary or self.error._is_login_refused)
