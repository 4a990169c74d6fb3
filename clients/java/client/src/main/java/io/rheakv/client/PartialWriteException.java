package io.rheakv.client;

/** A prefix was deleted in some regions and refused in others, which the message names. */
public final class PartialWriteException extends OutcomeUnknownException {
    PartialWriteException(Failure failure) {
        super(failure);
    }
}
