package io.rheakv.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The changes of a range. It reports each change once, in lists of whole transactions, and outlasts any outage. One
 * thread may read it at a time, and any may close it. Equal watches of a client come to share one connection, and a
 * slow reader delays no other.
 */
public final class Watch implements AutoCloseable {
    final Outage outage;

    private final Gateways gateways;
    private final Feeds feeds;
    private final Request request;
    private volatile String position;
    private Feeds.@Nullable Subscriber subscriber;
    private volatile boolean isClosed;

    Watch(Gateways gateways, Feeds feeds, Request request, Outage outage, String position) {
        this.gateways = gateways;
        this.feeds = feeds;
        this.request = request;
        this.outage = outage;
        this.position = position;
    }

    /**
     * Waits for the next changes, of which there is at least one.
     *
     * @throws CompactedException if they are no longer kept: call {@link RheaClient#listAndWatch} again
     * @throws CancelledException if the thread is interrupted. A later call goes on from the same position.
     * @throws ClosedException once the watch or its client is closed
     */
    public List<Change> next() {
        return next(Deadline.never());
    }

    /** As {@link #next()}, but returns an empty list after the timeout. */
    public List<Change> poll(Duration timeout) {
        return next(Deadline.after(Math.max(NANOSECONDS.convert(timeout), 0)));
    }

    private List<Change> next(Deadline deadline) {
        while (true) {
            switch (receive(deadline)) {
                case null -> {
                    return List.of();
                }
                case Feeds.Changes(String id, List<Change> changes, int _) -> {
                    position = id;
                    if (!changes.isEmpty()) {
                        return changes;
                    }
                }
                case Feeds.Report(Consumer<Outage> report) -> report.accept(outage);
                case Feeds.Dropped _ -> unsubscribe();
                case Feeds.Failed(Failure failure) -> {
                    unsubscribe();
                    throw failure.toException();
                }
            }
        }
    }

    private Feeds.@Nullable Delivery receive(Deadline deadline) {
        try {
            if (!gateways.isCancelled()) {
                return subscribe().poll(deadline.remaining());
            }
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
        Failure failure = gateways.whyEnded(outage.lastFailure());
        unsubscribe();
        throw failure.toException();
    }

    private synchronized Feeds.Subscriber subscribe() {
        if (isClosed) {
            throw new Failure("CLOSED", "the watch is closed").toException();
        }
        if (subscriber == null) {
            subscriber = feeds.subscribe(request, position);
        }
        return subscriber;
    }

    private void unsubscribe() {
        synchronized (this) {
            if (subscriber != null) {
                subscriber.cancel();
            }
            subscriber = null;
        }
        outage.end(false);
    }

    /** The position after the changes that were last returned. Save it to resume with {@link WatchOption#from}. */
    public String position() {
        return position;
    }

    /** Whether the watch has reported an outage, and may have missed changes that it cannot return yet. */
    public boolean isStale() {
        return outage.isStale();
    }

    @Override
    public void close() {
        isClosed = true;
        unsubscribe();
    }
}
