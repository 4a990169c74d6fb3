package io.rheakv.client;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;

/** Limits a client's connections for one lock. Its further waiters queue behind those, in order. */
final class LockWaiters {
    private static final int OPEN_WAITS = 4;

    private record Waiters(Semaphore slots, int count) {}

    private final Map<String, Waiters> byName = new ConcurrentHashMap<>();

    /** Runs the wait once it may use a gateway. Returns nothing at the deadline, or if the thread is interrupted. */
    Optional<Lock> inTurn(String name, Deadline deadline, Supplier<Optional<Lock>> wait) {
        var alone = new Waiters(new Semaphore(OPEN_WAITS, true), 1);
        Semaphore slots =
                requireNonNull(byName.merge(name, alone, (old, _) -> new Waiters(old.slots, old.count + 1))).slots;
        try {
            if (!slots.tryAcquire(deadline.remaining(), NANOSECONDS)) {
                return Optional.empty();
            }
            try {
                return wait.get();
            } finally {
                slots.release();
            }
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
            return Optional.empty();
        } finally {
            byName.computeIfPresent(name, (_, old) -> old.count == 1 ? null : new Waiters(old.slots, old.count - 1));
        }
    }
}
