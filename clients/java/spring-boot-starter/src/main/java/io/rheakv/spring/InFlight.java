package io.rheakv.spring;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/** Counts the work that a shutdown waits for. */
final class InFlight {
    private long count;
    private boolean isClosed;

    /** Returns false once it is closed. */
    synchronized boolean tryAdd() {
        if (!isClosed) {
            count++;
        }
        return !isClosed;
    }

    synchronized void remove() {
        count--;
        notifyAll();
    }

    synchronized void closeAndAwait(Duration limit) {
        isClosed = true;
        long end = System.nanoTime() + limit.toNanos();
        try {
            while (count > 0 && end - System.nanoTime() > 0) {
                TimeUnit.NANOSECONDS.timedWait(this, end - System.nanoTime());
            }
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
    }
}
