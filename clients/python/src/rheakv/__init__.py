"""A client for Rhea's native keys, over the gateway's HTTP API.

A call is retried, through any of the gateways, until its timeout. A write is applied at most once however often it is
sent. If it raises a RheaError other than OutcomeUnknownError, it was not applied.
"""

from ._blocking import Client, Watch
from ._cache import Cache
from ._client import AsyncClient
from ._errors import (
    CompactedError,
    ConditionFailedError,
    HistoryUnavailableError,
    LeaseLostError,
    LockHeldError,
    OutcomeUnknownError,
    PartialWriteError,
    PolicyViolationError,
    QuotaExceededError,
    RheaError,
    UnavailableError,
)
from ._history import KeyVersion
from ._lease import Lease
from ._locks import LiveKey, Lock
from ._values import Change, Check, Entry, Holder, KeyEntry, Put, TransactionResult
from ._version import __version__
from ._watch import AsyncWatch

__all__ = [
    "AsyncClient",
    "AsyncWatch",
    "Cache",
    "Change",
    "Check",
    "Client",
    "CompactedError",
    "ConditionFailedError",
    "Entry",
    "HistoryUnavailableError",
    "Holder",
    "KeyEntry",
    "KeyVersion",
    "Lease",
    "LeaseLostError",
    "LiveKey",
    "Lock",
    "LockHeldError",
    "OutcomeUnknownError",
    "PartialWriteError",
    "PolicyViolationError",
    "Put",
    "QuotaExceededError",
    "RheaError",
    "TransactionResult",
    "UnavailableError",
    "Watch",
    "__version__",
]
