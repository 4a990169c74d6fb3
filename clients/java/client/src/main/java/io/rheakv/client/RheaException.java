package io.rheakv.client;

/** A failed call. A write that fails with anything but an {@link OutcomeUnknownException} was not applied. */
public sealed class RheaException extends RuntimeException
        permits CancelledException,
                ClosedException,
                CompactedException,
                ConditionFailedException,
                FencedException,
                HistoryUnavailableException,
                LeaseLostException,
                OutcomeUnknownException,
                PolicyViolationException,
                UnavailableException {
    final Failure failure;

    RheaException(Failure failure) {
        super(failure.message(), failure.cause);
        this.failure = failure;
    }

    /**
     * One of the HTTP API's stable codes, such as {@code PERMISSION_DENIED}. The client adds {@code CANCELLED},
     * {@code CLOSED}, {@code FENCED}, and {@code UNEXPECTED_RESPONSE} for a response that is not a gateway's.
     */
    public String code() {
        return failure.code;
    }

    /** The HTTP status, or 0 if there was none. */
    public int status() {
        return failure.status;
    }
}
