package io.rheakv.client;

/** The client, or the watch or cache, was closed. A write was not applied. */
public final class ClosedException extends RheaException {
    ClosedException(Failure failure) {
        super(failure);
    }
}
