package io.rheakv.client;

import static java.util.Objects.requireNonNull;
import static java.util.Objects.requireNonNullElse;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.net.http.HttpHeaders;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.jspecify.annotations.Nullable;

/** The events of a watch, over any number of connections. One thread reads it, and any may close it. */
final class EventStream implements AutoCloseable {
    static final String LAST_EVENT_ID = "last-event-id";

    record Event(String name, String id, Json data, int bytes) {}

    private final Gateways gateways;
    private final Request request;
    private final OutageReporter reporter;
    private volatile @Nullable Connection connection;
    private volatile boolean isClosed;
    private boolean hasStarted;
    private int failures;

    EventStream(Gateways gateways, Request request, OutageReporter reporter) {
        this.gateways = gateways;
        this.request = request;
        this.reporter = reporter;
        hasStarted = request.headers.containsKey(LAST_EVENT_ID);
    }

    /** Waits for the next event, and reconnects after the last one if it must. */
    Event next(Deadline deadline) {
        Failure last = null;
        while (!isClosed && !gateways.hasEnded(deadline)) {
            Connection current = connection != null ? connection : connect(last == null);
            EventParser.Event event = current.next(deadline);
            if (event != null) {
                return accept(current, event);
            }
            if (isClosed || gateways.isCancelled()) {
                break;
            }
            disconnect();
            Failure failure = requireNonNull(current.failure);
            failure.maybeApplied = false;
            if (!failure.isTemporary && !(hasStarted && gateways.login.mayRecover(failure))) {
                reporter.end(false);
                throw failure.toException();
            }
            gateways.failOver(failure);
            if (last == null || !gateways.hasEnded(deadline)) {
                last = failure;
            }
            // The gateway has been silent, or out of contact with a region, for half a minute.
            boolean isLost = (failure.code.equals("UNAVAILABLE") && failure.status != 0) || failure.isTimeout;
            reporter.interrupt(failure, isLost && current.events > 0);
            gateways.sleep(Math.max(Durations.backoff(failures++), failure.retryAfterNanos), deadline);
        }
        disconnect();
        reporter.end(false);
        throw (isClosed ? new Failure("CLOSED", "the watch is closed") : gateways.whyEnded(last)).toException();
    }

    private Connection connect(boolean isFirst) {
        if (isFirst) {
            reporter.interrupt(null, false);
        }
        var opened = new Connection();
        connection = opened;
        opened.start(gateways.connections, request, Background.SENDERS);
        return opened;
    }

    private Event accept(Connection from, EventParser.Event event) {
        Json data = Json.parse(event.data().array(), event.data().size());
        if (!event.id().isEmpty()) {
            request.headers.put(LAST_EVENT_ID, event.id());
        }
        hasStarted = true;
        // Every stream has a first event, also one that fails right after it.
        if (++from.events > 1) {
            failures = 0;
        } else {
            gateways.login.accept();
            reporter.end(true);
        }
        return new Event(event.name(), event.id(), data, event.data().size());
    }

    private void disconnect() {
        Connection current = connection;
        connection = null;
        if (current != null) {
            current.cancel();
        }
    }

    @Override
    public void close() {
        isClosed = true;
        Connection current = connection;
        if (current != null) {
            current.cancel();
            current.onEnd();
        }
        reporter.end(false);
    }

    /** Reads on only when its events have been taken, so a slow consumer neither fills memory nor counts as silence. */
    private final class Connection extends Exchange {
        private record Arrival(
                List<ByteBuffer> buffers, @Nullable Failure failure) {}

        private final BlockingQueue<Arrival> arrivals = new LinkedBlockingQueue<>();
        private final EventParser parser = new EventParser();
        int events;

        @Nullable
        Failure failure;

        Connection() {
            super(gateways.settings, gateways.turn());
        }

        /** Returns null if the connection has failed, and sets {@link #failure}. */
        EventParser.@Nullable Event next(Deadline deadline) {
            EventParser.Event event = parser.next();
            for (; event == null && failure == null; event = parser.next()) {
                receive(Math.min(deadline.attemptLimit(), deadline.remaining()));
            }
            if (event == null || !event.name().equals("problem")) {
                return event;
            }
            byte[] data = event.data().array();
            failure = requireNonNullElse(Failure.ofProblem(data, ""), Failure.unexpected("a stream", 200, data));
            failure.turn = turn;
            return null;
        }

        private void receive(long nanos) {
            Arrival arrival = null;
            try {
                arrival = isClosed ? null : arrivals.poll(nanos, NANOSECONDS);
            } catch (InterruptedException _) {
                Thread.currentThread().interrupt();
            }
            failure = arrival == null ? unanswered(false) : arrival.failure;
            if (arrival != null && failure == null) {
                parser.append(arrival.buffers);
                resume();
            }
        }

        @Override
        boolean onHeaders(HttpHeaders headers) {
            return contentType(headers).startsWith("text/event-stream");
        }

        @Override
        boolean onData(List<ByteBuffer> buffers) {
            arrivals.add(new Arrival(buffers, null));
            return false;
        }

        @Override
        void onEnd() {
            var ended = Failure.unavailable("the stream has ended", false);
            ended.turn = turn;
            onFailure(ended);
        }

        @Override
        void onFailure(Failure cause) {
            arrivals.add(new Arrival(List.of(), cause));
        }
    }
}
