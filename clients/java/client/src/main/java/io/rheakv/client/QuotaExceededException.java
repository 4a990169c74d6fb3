package io.rheakv.client;

/** The user stores more than its quota. Reads, deletes, renewals and releases still work. */
public final class QuotaExceededException extends OutcomeUnknownException {
    QuotaExceededException(Failure failure) {
        super(failure);
    }
}
