package io.rheakv.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Lets equal watches of a client share a stream. Each watch starts a feed of its own, so the gateway checks its
 * position. A feed that delivers changes up to the position of another hands its subscribers over to that one.
 */
final class Feeds {
    /** How far a feed reads ahead of a subscriber. Beyond it, the feed waits, or goes on without that subscriber. */
    private static final int BACKLOG_BYTES = 1 << 20;
    /** Stands for the memory of a delivery beside its event's data. */
    private static final int DELIVERY_OVERHEAD = 256;

    sealed interface Delivery {}

    /** An event, whose changes other subscribers share. */
    record Changes(String position, List<Change> changes, int bytes) implements Delivery {}

    /** News of the connection. Each watch reports an outage by itself, so that a slow listener delays no other. */
    record Report(Consumer<Outage> report) implements Delivery {}

    record Failed(Failure failure) implements Delivery {}

    /** The subscriber has no feed any more, because it has fallen behind or was cancelled. */
    record Dropped() implements Delivery {}

    private record Position(String query, String id) {}

    private final Gateways gateways;
    /** Guards all feeds and subscribers. */
    private final ReentrantLock lock = new ReentrantLock();

    private final Map<Position, Feed> byPosition = new HashMap<>();

    Feeds(Gateways gateways) {
        this.gateways = gateways;
    }

    /** Starts a feed after the position. The caller must cancel the subscriber. */
    Subscriber subscribe(Request watch, String position) {
        var feed = new Feed(watch, position);
        var subscriber = new Subscriber();
        locked(() -> subscriber.join(feed));
        Background.startVirtual(feed::run);
        return subscriber;
    }

    private void locked(Runnable action) {
        lock.lock();
        try {
            action.run();
        } finally {
            lock.unlock();
        }
    }

    private static int sizeOf(Delivery delivery) {
        return DELIVERY_OVERHEAD + (delivery instanceof Changes changes ? changes.bytes : 0);
    }

    private static Change changeOf(Json json) {
        String key = json.key("key");
        Optional<Bytes> previous = json.bytes("previous");
        boolean isOmitted = json.flag("isPreviousOmitted");
        return switch (json.text("kind")) {
            case "put" ->
                new Change.Put(
                        key,
                        json.bytes("value").orElse(Bytes.EMPTY),
                        new Version(json.text("version")),
                        previous,
                        isOmitted);
            case "expire" -> new Change.Expire(key, previous, isOmitted);
            default -> new Change.Delete(key, previous, isOmitted);
        };
    }

    final class Subscriber {
        private final BlockingQueue<Delivery> queue = new LinkedBlockingQueue<>();
        private @Nullable Feed feed;
        private long bytes;

        /** Returns null after the timeout. */
        @Nullable
        Delivery poll(long nanos) throws InterruptedException {
            Delivery next = queue.poll(nanos, NANOSECONDS);
            if (next != null) {
                locked(() -> {
                    bytes -= sizeOf(next);
                    if (feed != null) {
                        feed.hasRoom.signal();
                    }
                });
            }
            return next;
        }

        void cancel() {
            locked(() -> {
                leave();
                push(new Dropped());
            });
        }

        private void push(Delivery delivery) {
            bytes += sizeOf(delivery);
            queue.add(delivery);
        }

        private void join(Feed other) {
            leave();
            feed = other;
            other.subscribers.add(this);
            other.hasRoom.signal();
        }

        private void leave() {
            Feed old = feed;
            if (old == null) {
                return;
            }
            feed = null;
            old.subscribers.remove(this);
            old.hasRoom.signal();
            if (old.subscribers.isEmpty()) {
                old.moveTo("");
                Background.startVirtual(old.stream::close);
            }
        }
    }

    /** Reads one stream on its own thread. Invariant: it has given each subscriber all events up to its position. */
    private final class Feed implements OutageReporter {
        final Set<Subscriber> subscribers = new HashSet<>();
        final java.util.concurrent.locks.Condition hasRoom = lock.newCondition();
        final EventStream stream;
        private Position position;

        Feed(Request watch, String after) {
            Request request = watch.copy();
            request.headers.put(EventStream.LAST_EVENT_ID, after);
            position = new Position(request.target(), "");
            stream = new EventStream(gateways, request, this);
        }

        void run() {
            try (stream) {
                while (true) {
                    EventStream.Event event = stream.next(Deadline.never());
                    var changes = event.data().objects("changes").stream().map(Feeds::changeOf);
                    var delivery = new Changes(event.id(), changes.toList(), event.bytes());
                    locked(() -> deliver(delivery));
                }
            } catch (RheaException e) {
                announce(new Failed(e.failure));
            } catch (RuntimeException | Error e) { // such as a lack of memory, which must not leave a watch waiting
                var failure = new Failure("INTERNAL", "cannot read an event: " + e);
                failure.cause = e;
                announce(new Failed(failure));
            }
        }

        /** Returns once a subscriber has room for another event, or none is left. */
        private void deliver(Changes next) {
            for (Subscriber subscriber : List.copyOf(subscribers)) {
                if (subscriber.bytes >= BACKLOG_BYTES && subscribers.size() > 1) {
                    subscriber.cancel();
                } else {
                    subscriber.push(next);
                }
            }
            if (subscribers.isEmpty()) {
                return;
            }
            moveTo(next.position);
            Feed other = byPosition.get(position);
            if (other != null && !other.equals(this) && !next.changes.isEmpty()) {
                List.copyOf(subscribers).forEach(subscriber -> subscriber.join(other));
            }
            while (!subscribers.isEmpty() && subscribers.stream().allMatch(each -> each.bytes >= BACKLOG_BYTES)) {
                hasRoom.awaitUninterruptibly();
            }
        }

        /** Offers the feed to others at this position, unless that is empty or taken. */
        void moveTo(String id) {
            byPosition.remove(position, this);
            position = new Position(position.query, id);
            if (!id.isEmpty()) {
                byPosition.putIfAbsent(position, this);
            }
        }

        /** Until its next event, the feed takes no further subscriber. */
        private void announce(Delivery news) {
            locked(() -> {
                moveTo("");
                subscribers.forEach(subscriber -> subscriber.push(news));
            });
        }

        @Override
        public void interrupt(@Nullable Failure cause, boolean isLong) {
            announce(new Report(outage -> outage.interrupt(cause, isLong)));
        }

        @Override
        public void end(boolean isConnected) {
            announce(new Report(outage -> outage.end(isConnected)));
        }
    }
}
