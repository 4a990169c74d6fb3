package rhea

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Test for these with [errors.Is]. An error can match several, so test for ErrOutcomeUnknown first.
var (
	// ErrOutcomeUnknown means that a write may have been applied, or may still be.
	ErrOutcomeUnknown = errors.New("rhea: the outcome of the write is unknown")
	// ErrPartialWrite means that a prefix was deleted in some regions and refused in others, which the error names.
	// The error also matches the refusal, such as ErrPolicyViolation, and ErrOutcomeUnknown.
	ErrPartialWrite = errors.New("rhea: a part of the write was applied")
	// ErrUnavailable means that no gateway gave an answer in time.
	ErrUnavailable = errors.New("rhea: unavailable")
	// ErrNotFound means that the key does not exist, or that nobody holds the lock.
	ErrNotFound = errors.New("rhea: not found")
	// ErrConditionFailed means that a write's condition or a transaction's check does not hold.
	ErrConditionFailed = errors.New("rhea: condition failed")
	// ErrCompacted means that a watch or a list cannot go on from its position. List the keys again.
	ErrCompacted = errors.New("rhea: compacted")
	// ErrLockHeld means that somebody else holds the lock.
	ErrLockHeld = errors.New("rhea: the lock is held")
	// ErrQuotaExceeded means that the user stores more than its quota. Reads, deletes, renewals and releases still work.
	// The error is also ErrOutcomeUnknown, because a proxy may have sent an earlier copy of the write.
	ErrQuotaExceeded = errors.New("rhea: quota exceeded")
	// ErrPolicyViolation means that a RheaData refuses the write: the value breaks a rule, or the key is declared there.
	ErrPolicyViolation = errors.New("rhea: policy violation")
	// ErrHistoryUnavailable means that history was not kept for the key at that time, or was trimmed or purged.
	ErrHistoryUnavailable = errors.New("rhea: history unavailable")
	// ErrLeaseLost means that a lock, or a key that was kept alive, can no longer be relied on.
	ErrLeaseLost = errors.New("rhea: the lease is lost")
	// ErrReleased is the cause with which a lease ends when its holder releases it.
	ErrReleased = errors.New("rhea: the lease was released")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("rhea: the client is closed")
)

var sentinels = map[string]error{
	"NOT_FOUND":           ErrNotFound,
	"CONDITION_FAILED":    ErrConditionFailed,
	"COMPACTED":           ErrCompacted,
	"SNAPSHOT_EXPIRED":    ErrCompacted,
	"LOCK_HELD":           ErrLockHeld,
	"LOCK_LOST":           ErrLeaseLost,
	"QUOTA_EXCEEDED":      ErrQuotaExceeded,
	"POLICY_VIOLATION":    ErrPolicyViolation,
	"HISTORY_UNAVAILABLE": ErrHistoryUnavailable,
}

// The outcomes that a gateway's problem can give. Any other speaks only for the attempt that got it.
const (
	outcomeFinal   = "final"   // no attempt has changed anything
	outcomeInvalid = "invalid" // neither this attempt has, nor a proxy's copy of it
	outcomePartial = "partial"
)

// Error is a failed request.
type Error struct {
	// Code is one of the HTTP API's stable codes, such as PERMISSION_DENIED. If no gateway answered, it is
	// UNAVAILABLE, or UNEXPECTED_RESPONSE for a response that a retry would not change.
	Code   string `json:"code"`
	Detail string `json:"detail"`
	// Status is the HTTP status, or 0 if there was none.
	Status int `json:"status"`
	// MaybeApplied makes the error match [ErrOutcomeUnknown].
	MaybeApplied bool `json:"maybeApplied"`
	// FailedCheck is the index of a transaction's check that does not hold, or -1.
	FailedCheck int `json:"failedCheck"`

	temporary  bool
	outcome    string
	retryAfter time.Duration
	cause      error
	// loginRefused means that new credentials may help.
	loginRefused bool
	user         string // what the field user must be
	// Of SESSION_EXPIRED.
	issueAtMs, rememberedMs int64
}

func (e *Error) Error() string {
	if e.outcome == outcomePartial {
		return fmt.Sprintf("%v: %s: %s", ErrPartialWrite, e.Code, e.Detail)
	}
	if e.MaybeApplied {
		return fmt.Sprintf("%v: %s: %s", ErrOutcomeUnknown, e.Code, e.Detail)
	}
	return fmt.Sprintf("rhea: %s: %s", e.Code, e.Detail)
}

// Is matches the package's sentinel errors.
func (e *Error) Is(target error) bool {
	if target == ErrOutcomeUnknown {
		return e.MaybeApplied
	}
	if target == ErrPartialWrite {
		return e.outcome == outcomePartial
	}
	return target == sentinels[e.Code] || target == ErrUnavailable && e.temporary
}

// Unwrap returns the error of the connection or of the context.
func (e *Error) Unwrap() error { return e.cause }

func newError(code, detail string) *Error {
	return &Error{Code: code, Detail: detail, FailedCheck: -1}
}

func invalid(format string, args ...any) *Error {
	return newError("INVALID_ARGUMENT", fmt.Sprintf(format, args...))
}

// interrupted adds the reason why ctx has ended to the last failure, which may be nil.
func interrupted(ctx context.Context, last *Error) *Error {
	cause := context.Cause(ctx)
	result := newError("CANCELLED", cause.Error())
	result.cause = errors.Join(ctx.Err(), cause)
	// The outcome of another call, with which an errgroup may have cancelled this one, must not pass for its own.
	for _, outcome := range []error{ErrOutcomeUnknown, ErrUnavailable, ErrNotFound, ErrConditionFailed, ErrCompacted, ErrLockHeld, ErrQuotaExceeded, ErrPolicyViolation, ErrHistoryUnavailable} {
		if errors.Is(cause, outcome) {
			result.cause = ctx.Err()
		}
	}
	if ctx.Err() == context.DeadlineExceeded {
		result.Code, result.temporary = "UNAVAILABLE", true
	}
	if last != nil {
		result.Detail += "; last failure: " + last.Detail
	}
	return result
}
