package io.rheakv.client;

import java.util.Optional;

/** Follows who holds a lock, and outlasts any outage. One thread may read it at a time, and any may close it. */
public final class HolderWatch implements AutoCloseable {
    private final EventStream stream;
    private Optional<Holder> last = Optional.of(new Holder("", -1));

    HolderWatch(EventStream stream) {
        this.stream = stream;
    }

    /**
     * Returns the present holder, and on later calls waits for another. It is empty while the lock is free. It can skip
     * a holder that has already gone.
     *
     * @throws CancelledException if the thread is interrupted
     * @throws ClosedException once the watch or its client is closed
     */
    public Optional<Holder> next() {
        while (true) {
            EventStream.Event event = stream.next(Deadline.never());
            Optional<Holder> holder = Holder.of(event.data());
            if (event.name().equals("holder") && !holder.equals(last)) {
                last = holder;
                return holder;
            }
        }
    }

    @Override
    public void close() {
        stream.close();
    }
}
