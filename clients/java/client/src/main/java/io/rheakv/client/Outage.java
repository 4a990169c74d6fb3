package io.rheakv.client;

import static java.util.Objects.requireNonNullElse;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;

/** Reports once when a stream has been interrupted for too long, and once when it is back. */
final class Outage implements OutageReporter {
    /** Lets a stream move to another gateway without a report. */
    private static final long STALE_AFTER = 5 * Durations.SECOND;

    /** Without any, the log gets the reports. They are called under the monitor, which keeps the reports in order. */
    final List<OutageListener> listeners = new CopyOnWriteArrayList<>();

    private volatile boolean isStale;
    private volatile @Nullable Failure cause;
    /** Set while the stream is interrupted. */
    private @Nullable Future<?> timer;

    private long interruptions;

    boolean isStale() {
        return isStale;
    }

    /** Null while there is a stream. */
    @Nullable
    Failure lastFailure() {
        return cause;
    }

    @Override
    public synchronized void interrupt(@Nullable Failure failure, boolean isLong) {
        if (failure != null) {
            cause = failure;
        }
        if (timer == null) {
            long interruption = ++interruptions;
            timer = Background.runAfter(STALE_AFTER, () -> report(interruption));
        }
        if (isLong) {
            report(interruptions);
        }
    }

    private synchronized void report(long interruption) {
        if (isStale || timer == null || interruption != interruptions) {
            return;
        }
        isStale = true;
        RheaException reason = requireNonNullElse(cause, Failure.unavailable("no gateway has answered for 5 s", false))
                .toException();
        if (listeners.isEmpty()) {
            Background.LOG.log(Level.WARNING, "A watch is stale, and keeps reconnecting: " + reason.getMessage());
        }
        listeners.forEach(listener -> Background.callBack(() -> listener.onStale(reason)));
    }

    @Override
    public synchronized void end(boolean isConnected) {
        if (timer != null) {
            timer.cancel(false);
        }
        timer = null;
        cause = null;
        if (!isConnected || !isStale) {
            return;
        }
        isStale = false;
        if (listeners.isEmpty()) {
            Background.LOG.log(Level.INFO, "A stale watch has reconnected");
        }
        listeners.forEach(listener -> Background.callBack(listener::onRecovered));
    }
}
