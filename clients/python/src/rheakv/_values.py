"""Arguments and results, and their forms in the HTTP API."""

import base64
import math
from collections.abc import Buffer, Iterable, Mapping
from dataclasses import dataclass, field
from numbers import Real
from typing import Any, Literal, Self

from ._errors import RheaError

Data = str | bytes
Json = Mapping[str, Any]

ANY_VERSION = sentinel("ANY_VERSION")
"""The default of `if_version`. None requires an absent key, so that no unset variable removes the condition."""


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode("utf-8", "surrogateescape")
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    raise TypeError(f"a key or value must be str or bytes, not {type(data).__name__}")


def to_field(name: str, data: Data) -> dict[str, Any]:
    return {f"{name}Base64": base64.b64encode(to_bytes(data)).decode()}


def to_text(data: bytes | None) -> str:
    return (data or b"").decode("utf-8", "surrogateescape")


def require[T](name: str, value: T, *kinds: type) -> T:
    """Python takes any object for a flag, and a flag for a number."""
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise TypeError(f"{name} must be {' or '.join(kind.__name__ for kind in kinds)}, not {value!r}")
    return value


def to_list[T](name: str, items: Iterable[T]) -> list[T]:
    """A string or a mapping can be iterated too, and an empty one would pass for no items."""
    if isinstance(items, str | Buffer | Mapping) or not isinstance(items, Iterable):
        raise TypeError(f"{name} must be a list, not {type(items).__name__}")
    return list(items)


def to_ms(seconds: float) -> int:
    """Rounds up, so that a positive time stays positive."""
    return math.ceil(seconds * 1000)


def to_ttl_ms(ttl: float) -> int:
    if not 0.001 <= require("ttl, in seconds,", ttl, Real) < math.inf:
        raise RheaError("INVALID_ARGUMENT", f"ttl is {ttl}: it is in seconds, finite, and at least 0.001")
    return to_ms(ttl)


def to_expiry(ttl: float | None, keep_ttl: bool | None) -> dict[str, Any]:
    expiry = {} if ttl is None else {"ttlMs": to_ttl_ms(ttl)}
    return expiry if keep_ttl is None else expiry | {"keepTtl": require("keep_ttl", keep_ttl, bool)}


def to_range(prefix: Data, start: Data, end: Data) -> dict[str, Any]:
    bounds = {"prefix": to_bytes(prefix), "start": to_bytes(start), "end": to_bytes(end)}
    return {name: data for name, data in bounds.items() if data} or {"prefix": b""}


def from_field(name: str, wire: Json) -> bytes | None:
    if name in wire:
        return to_bytes(wire[name])
    return base64.b64decode(wire[f"{name}Base64"]) if f"{name}Base64" in wire else None


@dataclass(frozen=True, init=False, slots=True)
class Entry:
    """A key with its value. In `key`, bytes that are not UTF-8 are surrogate escapes, as in a file name."""

    key: str
    value: bytes
    version: str
    """Identifies one write of the key. Versions can only be compared for equality."""
    ttl: float | None = None
    """The seconds until the key expires, if it does. Only `get` and lists report it."""

    def __init__(self, key: str, value: bytes, version: str, ttl: float | None = None) -> None:
        _set_key(self, key)
        _set_value(self, value)
        _set_version(self, version)
        _set_ttl(self, ttl)


# Twice as fast as what a frozen dataclass generates, which a long list notices.
_set_key, _set_value, _set_version, _set_ttl = (vars(Entry)[name].__set__ for name in Entry.__slots__)


@dataclass(frozen=True)
class KeyEntry:
    """An Entry of a list with `keys_only`. It has no value."""

    key: str
    version: str
    ttl: float | None = None

    @classmethod
    def of(cls, entry: Entry) -> Self:
        return cls(entry.key, entry.version, entry.ttl)


def to_entry(wire: Json) -> Entry:
    ttl = wire["ttlMs"] / 1000 if "ttlMs" in wire else None
    return Entry(to_text(from_field("key", wire)), from_field("value", wire) or b"", wire.get("version", ""), ttl)


@dataclass(frozen=True)
class Change:
    """What happened to one key. `value` and `version` are empty unless it was a put."""

    kind: Literal["put", "delete", "expire"]
    key: str
    value: bytes
    version: str
    previous: bytes | None
    """The replaced value, if the watch asked for it and there was one."""
    previous_omitted: bool
    """The replaced value is not known, because over 16 MiB were replaced at once."""


def to_change(wire: Json) -> Change:
    entry, omitted = to_entry(wire), wire.get("isPreviousOmitted", False)
    return Change(wire["kind"], entry.key, entry.value, entry.version, from_field("previous", wire), omitted)


@dataclass(frozen=True)
class Holder:
    """Who holds a lock or leads an election."""

    name: str
    token: int


def to_holder(wire: Json) -> Holder | None:
    return Holder(to_text(from_field("context", wire)), wire["fencingToken"]) if wire else None


@dataclass(frozen=True)
class Check:
    """A condition of a transaction. `Lock.check` and `list_for_transaction` give others."""

    fields: Json

    @classmethod
    def version(cls, key: Data, version: str | None) -> Self:
        """Holds if the key has this version. With None, it holds if the key does not exist."""
        if version is None:
            return cls.absent(key)
        return cls(to_field("key", key) | {"version": require("version", version, str)})

    @classmethod
    def value(cls, key: Data, value: Data) -> Self:
        """Holds if the key has this value."""
        return cls(to_field("key", key) | to_field("value", value))

    @classmethod
    def absent(cls, key: Data) -> Self:
        """Holds if the key does not exist."""
        return cls(to_field("key", key) | {"absent": True})

    @classmethod
    def token(cls, lock: Data, token: int) -> Self:
        """Holds while the lock is held with this fencing token."""
        return cls(to_field("key", lock) | {"fencingToken": require("token", token, int)})


@dataclass(frozen=True)
class Put:
    """A write in a transaction, with `ttl` and `keep_ttl` as in `put`.

    By default the key keeps its expiry if the transaction checks or gets it, and otherwise becomes permanent.
    """

    key: Data
    value: Data
    ttl: float | None = field(default=None, kw_only=True)
    keep_ttl: bool | None = field(default=None, kw_only=True)


def from_put(put: Put) -> Json:
    return to_field("key", put.key) | to_field("value", put.value) | to_expiry(put.ttl, put.keep_ttl)


@dataclass(frozen=True)
class TransactionResult:
    """In the order of the transaction's gets and puts."""

    gets: list[Entry | None]
    versions: list[str]
    """One can be empty, if a commit across regions was interrupted or had to be sent again."""
