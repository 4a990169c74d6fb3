"""The errors that calls raise."""


class RheaError(Exception):
    """A failed call.

    `code` is one of the HTTP API's stable codes, such as PERMISSION_DENIED. If no gateway answered, it is UNAVAILABLE,
    or UNEXPECTED_RESPONSE for a response that a retry would not change. After `close()` it is CLOSED.
    """

    _is_login_refused = False
    """New credentials may help."""
    _is_lasting = False
    """Another copy of the request would be refused too."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(code, detail)
        self.code = code
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


class OutcomeUnknownError(RheaError):
    """A write may have been applied, or may still be."""

    def __str__(self) -> str:
        return f"the outcome of the write is unknown: {super().__str__()}"


class UnavailableError(RheaError):
    """No gateway gave an answer in time, and nothing was written."""


class ConditionFailedError(RheaError):
    """A write's condition does not hold. For a transaction, `failed_check` is the index of a check that failed."""

    failed_check: int | None = None


class CompactedError(RheaError):
    """A watch or a list cannot go on from its position. List the keys again."""


class LockHeldError(RheaError):
    """Somebody else holds the lock."""


class LeaseLostError(RheaError):
    """A lock, or a key that was kept alive, can no longer be relied on."""


class PolicyViolationError(RheaError):
    """A RheaData refuses the write: the value breaks a rule, or the key is declared there."""


class HistoryUnavailableError(RheaError):
    """History was not kept for the key at that time, or was trimmed or purged."""


class QuotaExceededError(OutcomeUnknownError):
    """The user stores more than its quota. Reads, deletes, renewals and releases still work.

    It is also an OutcomeUnknownError, because a proxy may have sent an earlier copy of the write.
    """


class PartialWriteError(OutcomeUnknownError):
    """A prefix was deleted in some regions and refused in others, which the error names.

    If a RheaData has refused it, it is also a PolicyViolationError.
    """

    def __str__(self) -> str:
        return f"a part of the write was applied: {self.code}: {self.detail}"


class PartialPolicyViolationError(PartialWriteError, PolicyViolationError):
    pass


def with_partial_outcome(error: RheaError) -> PartialWriteError:
    kind = PartialPolicyViolationError if isinstance(error, PolicyViolationError) else PartialWriteError
    return kind(error.code, error.detail)


def with_unknown_outcome(error: RheaError) -> OutcomeUnknownError:
    unknown = error if isinstance(error, OutcomeUnknownError) else OutcomeUnknownError(error.code, error.detail)
    unknown._is_login_refused, unknown._is_lasting = error._is_login_refused, error._is_lasting
    return unknown


ERRORS: dict[str, type[RheaError]] = {
    "CONDITION_FAILED": ConditionFailedError,
    "COMPACTED": CompactedError,
    "SNAPSHOT_EXPIRED": CompactedError,
    "LOCK_HELD": LockHeldError,
    "LOCK_LOST": LeaseLostError,
    "QUOTA_EXCEEDED": QuotaExceededError,
    "POLICY_VIOLATION": PolicyViolationError,
    "HISTORY_UNAVAILABLE": HistoryUnavailableError,
}
