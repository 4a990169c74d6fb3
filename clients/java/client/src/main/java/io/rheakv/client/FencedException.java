package io.rheakv.client;

/** A transaction was refused, because the lock that it checks is no longer held. Do not try it again. */
public final class FencedException extends RheaException {
    FencedException(Failure failure) {
        super(failure);
    }
}
