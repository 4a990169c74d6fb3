package io.rheakv.client;

import java.util.OptionalInt;

/**
 * A write's condition or a transaction's check does not hold, so nothing was written. Read again, and try again. A
 * failed check of a lock is a {@link FencedException} instead.
 */
public final class ConditionFailedException extends RheaException {
    ConditionFailedException(Failure failure) {
        super(failure);
    }

    /** The index of a transaction's check that does not hold, if it is known. */
    public OptionalInt failedCheck() {
        return failure.failedCheck < 0 ? OptionalInt.empty() : OptionalInt.of(failure.failedCheck);
    }
}
