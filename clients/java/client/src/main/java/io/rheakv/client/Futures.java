package io.rheakv.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** Waits without checked exceptions. */
final class Futures {
    private Futures() {}

    /** Returns null after the timeout, or if the thread is interrupted, in which case it keeps its interrupt status. */
    static <T> @Nullable T await(Future<T> future, long nanos) {
        try {
            return future.get(nanos, NANOSECONDS);
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
            return null;
        } catch (TimeoutException _) {
            return null;
        } catch (ExecutionException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Runs cleanup that must also work on an interrupted thread, which keeps its interrupt status. */
    static void despiteInterrupt(Runnable cleanup) {
        boolean wasInterrupted = Thread.interrupted();
        try {
            cleanup.run();
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
