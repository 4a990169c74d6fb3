package io.rheakv.client;

/** History was not kept for the key at that time, or was trimmed or purged. */
public final class HistoryUnavailableException extends RheaException {
    HistoryUnavailableException(Failure failure) {
        super(failure);
    }
}
