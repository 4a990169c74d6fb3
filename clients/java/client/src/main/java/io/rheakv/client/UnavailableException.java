package io.rheakv.client;

/** No gateway gave an answer in time. A write was not applied. */
public final class UnavailableException extends RheaException {
    UnavailableException(Failure failure) {
        super(failure);
    }
}
