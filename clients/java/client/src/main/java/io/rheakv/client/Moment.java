package io.rheakv.client;

import java.util.concurrent.TimeUnit;

/** A time on both clocks. Only the wall clock counts a suspension of the machine, and only the other never goes back. */
record Moment(long nanoTime, long wallMs) {
    static Moment now() {
        return new Moment(System.nanoTime(), System.currentTimeMillis());
    }

    Moment plus(long nanos) {
        return new Moment(nanoTime + nanos, wallMs + nanos / Durations.MILLISECOND);
    }

    /** The nanoseconds since then, by the clock that shows more. It is negative for a time to come. */
    long elapsed() {
        long onWall = TimeUnit.MILLISECONDS.toNanos(System.currentTimeMillis() - wallMs);
        return Math.max(System.nanoTime() - nanoTime, onWall);
    }
}
