package io.rheakv.client;

/** A RheaData refuses the write: the value breaks a rule, or the key is declared there. */
public final class PolicyViolationException extends RheaException {
    PolicyViolationException(Failure failure) {
        super(failure);
    }
}
