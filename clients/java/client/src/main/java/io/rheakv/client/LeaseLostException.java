package io.rheakv.client;

/** A lock, or a key that was kept alive, can no longer be relied on. */
public final class LeaseLostException extends RheaException {
    LeaseLostException(Failure failure) {
        super(failure);
    }
}
