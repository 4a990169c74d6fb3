package io.rheakv.client;

/** A time on the monotonic clock. */
record Deadline(long nanoTime) {
    /** About 70 years, so that differences of two times cannot overflow. */
    private static final long FOREVER = Long.MAX_VALUE / 4;

    static Deadline after(long nanos) {
        return new Deadline(System.nanoTime() + Math.min(nanos, FOREVER));
    }

    static Deadline never() {
        return after(FOREVER);
    }

    long remaining() {
        return nanoTime - System.nanoTime();
    }

    /** This deadline, or an earlier one that is {@code nanos} from now. */
    Deadline within(long nanos) {
        return remaining() <= nanos ? this : after(nanos);
    }

    /** How long to wait for one gateway. It leaves time to try another if that one hangs. */
    long attemptLimit() {
        return Math.clamp(remaining() / 5 * 2, Durations.SECOND, Durations.IDLE_LIMIT);
    }
}
