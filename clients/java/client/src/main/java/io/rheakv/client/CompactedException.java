package io.rheakv.client;

/** A watch or a list cannot go on from its position. List the keys again. */
public final class CompactedException extends RheaException {
    CompactedException(Failure failure) {
        super(failure);
    }
}
