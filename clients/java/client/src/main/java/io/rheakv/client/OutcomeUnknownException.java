package io.rheakv.client;

/**
 * A write may have been applied, or may still be. Such a write always fails with this type, whatever the cause, which
 * {@link #code()} names: {@code CANCELLED} if the thread was interrupted, or a refusal such as
 * {@code PERMISSION_DENIED}, since a proxy may have sent an earlier copy of the write elsewhere.
 */
public sealed class OutcomeUnknownException extends RheaException
        permits PartialWriteException, QuotaExceededException {
    OutcomeUnknownException(Failure failure) {
        super(failure);
    }
}
