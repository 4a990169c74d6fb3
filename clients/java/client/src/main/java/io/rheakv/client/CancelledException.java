package io.rheakv.client;

/** The thread was interrupted, and still has its interrupt status. A write was not applied. */
public final class CancelledException extends RheaException {
    CancelledException(Failure failure) {
        super(failure);
    }
}
