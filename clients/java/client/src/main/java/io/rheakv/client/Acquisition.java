package io.rheakv.client;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** One caller's attempts to take a lock (docs/internals/batches.md). */
final class Acquisition {
    /** How long one request waits in a lock's queue. Envoy ends a request after 15 s by default. */
    private static final long WAIT = 10 * Durations.SECOND;
    /** Between the attempts while new credentials are on their way. */
    private static final long REFUSAL_PAUSE = 2 * Durations.SECOND;
    /** How long a caller that has given up waits for its last attempt to be undone, which goes on after that. */
    private static final long UNDO_WAIT = 100 * Durations.MILLISECOND;

    private final Gateways gateways;
    private final Request template;
    private final String name;
    private final long ttlMs;
    private final long timeout;
    private final Deadline deadline;
    /** Gives the caller its place among the waiters of all clients. */
    private final long began = System.nanoTime();

    Acquisition(Gateways gateways, String name, Duration ttl, LockOption[] options, long timeout, Deadline deadline) {
        this.gateways = gateways;
        this.name = name;
        this.timeout = timeout;
        this.deadline = deadline;
        ttlMs = Durations.millis("a TTL", ttl);
        template = Request.forKey(Route.LOCK, name);
        template.parameter("leaseMs", ttlMs);
        for (LockOption option : options) {
            template.parameter("context", option.holder);
        }
    }

    /** Returns nothing if another holds the lock. */
    Optional<Lock> withoutWaiting() {
        while (true) {
            try {
                return attempt(false);
            } catch (LeaseLostException _) {
                // The grant has expired while its response was being retried.
            }
        }
    }

    /** Returns nothing if another holds the lock until the deadline. */
    Optional<Lock> waiting(LockWaiters waiters) {
        Optional<Lock> lock = firstAttempt().or(() -> waiters.inTurn(name, deadline, this::waitAndAttempt));
        if (lock.isEmpty() && gateways.isCancelled()) {
            throw gateways.whyEnded(null).toException();
        }
        return lock;
    }

    private Optional<Lock> firstAttempt() {
        while (true) {
            try {
                return attempt(true);
            } catch (RheaException e) {
                if (gateways.hasEnded(deadline) || !(isOutdated(e) || outlast(e))) {
                    throw e;
                }
            }
        }
    }

    private Optional<Lock> waitAndAttempt() {
        while (!gateways.hasEnded(deadline)) {
            try {
                Optional<Lock> lock = waitUntilFree() ? attempt(true) : Optional.empty();
                if (lock.isPresent()) {
                    return lock;
                }
            } catch (RheaException e) {
                if (!gateways.hasEnded(deadline) && !isOutdated(e) && !outlast(e)) {
                    throw e;
                }
            }
        }
        return Optional.empty();
    }

    /** Whether an attempt took so long that its grant or its result is gone. A new one can succeed. */
    private static boolean isOutdated(RheaException e) {
        return e instanceof LeaseLostException || e.code().equals("SESSION_EXPIRED");
    }

    /** Whether a wait goes on after this failure. */
    private boolean outlast(RheaException e) {
        boolean isRefused = gateways.login.mayRecover(e.failure);
        if (!isRefused && !e.failure.isTemporary) {
            return false;
        }
        Background.LOG.log(Level.WARNING, "Still waiting for lock \"" + name + "\": " + e.getMessage());
        if (isRefused) {
            gateways.sleep(REFUSAL_PAUSE, deadline);
        }
        return true;
    }

    /** Makes one request, and returns false if the lock is still held after it. */
    private boolean waitUntilFree() {
        Request request = Request.forKey(Route.WAIT_FOR_LOCK, name);
        request.waitNanos = WAIT;
        request.prepare = () -> {
            // A proxy may not pass on that the connection has closed.
            request.query.put("waitMs", millis(Math.clamp(deadline.remaining(), 1, WAIT)));
            request.query.put("waitedMs", millis(System.nanoTime() - began));
        };
        return gateways.find(request, deadline.within(WAIT + timeout)) != null;
    }

    private static String millis(long nanos) {
        return Long.toString(Math.ceilDiv(nanos, Durations.MILLISECOND));
    }

    private Optional<Lock> attempt(boolean outlastsOutages) {
        Request request = template.copy();
        Response grant;
        while (true) {
            try {
                grant = gateways.resumable(request, deadline.within(timeout));
                break;
            } catch (RheaException e) {
                boolean hasEnded = gateways.hasEnded(deadline);
                if (hasEnded && e instanceof OutcomeUnknownException) {
                    throw undo(request) ? gateways.whyEnded(null).toException() : e;
                }
                if (hasEnded || !outlastsOutages || !outlast(e)) {
                    gateways.sessions.end(request.identity);
                    throw e;
                }
            }
        }
        gateways.sessions.end(request.identity);
        if (grant == null) {
            return Optional.empty();
        }
        var lock = new Lock(gateways, request, grant.jsonOfWrite(), ttlMs, timeout);
        lock.start(deadline);
        return Optional.of(lock);
    }

    /**
     * Repeats an attempt whose caller has given up, to learn its result, and releases a grant. Returns whether that has
     * ended in time.
     */
    private boolean undo(Request attempt) {
        var isUndone = new CompletableFuture<Boolean>();
        Background.run(() -> {
            try {
                Response grant = gateways.find(attempt, Deadline.after(timeout));
                if (grant != null) {
                    new Lock(gateways, attempt, grant.json(), ttlMs, timeout).remove(Deadline.after(timeout));
                }
                isUndone.complete(true);
            } catch (RheaException e) {
                isUndone.complete(e instanceof LeaseLostException);
            }
        });
        Futures.despiteInterrupt(() -> Futures.await(isUndone, UNDO_WAIT));
        return isUndone.getNow(false);
    }
}
