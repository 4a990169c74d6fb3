package io.rheakv.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;

/** The client's rules for lengths of time, which it keeps in nanoseconds. */
final class Durations {
    static final long MILLISECOND = 1_000_000;
    static final long SECOND = 1_000 * MILLISECOND;
    /** Three of a stream's heartbeats. */
    static final long IDLE_LIMIT = 30 * SECOND;

    private Durations() {}

    /** Rounds up, and refuses less than a millisecond, which an unset variable gives. */
    static long millis(String what, Duration duration) {
        if (duration.compareTo(Duration.ofMillis(1)) < 0) {
            throw Failure.invalid(what + " of " + duration + " is below a millisecond");
        }
        return Math.ceilDiv(NANOSECONDS.convert(duration), MILLISECOND);
    }

    /** Leaves 5% for clocks that run at different rates. */
    static long trusted(long nanos) {
        return nanos / 20 * 19;
    }

    /** Grows from about 20 ms to about 1 s. */
    static long backoff(int failures) {
        long limit = (20 * MILLISECOND) << Math.min(failures, 6);
        return ThreadLocalRandom.current().nextLong(limit / 2, limit);
    }
}
