package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * A lock or a key that is renewed every third of its TTL, until it is closed or lost.
 *
 * <p>It is lost when a renewal is refused, or when 95% of the TTL have passed since the last successful renewal was
 * sent, on the monotonic or the wall clock. That is before the cluster lets it expire, even if the machine was
 * suspended.
 */
public abstract sealed class Lease implements AutoCloseable permits Lock, LiveKey {
    final Gateways gateways;

    private final String description;
    private final long ttl;
    private final long timeout;
    private final Runnable closer = this::endWithClient;
    /** Has why the lease was lost, or nothing if it was released. */
    private final CompletableFuture<Optional<Failure>> ended = new CompletableFuture<>();

    private final AtomicBoolean isReleased = new AtomicBoolean();
    private volatile Moment validUntil;
    private volatile String lastFailure = "no answer";
    private volatile @Nullable Future<?> renewalTimer;

    /** The TTL and the timeout of a release are in nanoseconds. */
    Lease(Gateways gateways, String description, long ttl, long timeout, Moment validUntil) {
        this.gateways = gateways;
        this.description = description;
        this.ttl = ttl;
        this.timeout = timeout;
        this.validUntil = validUntil;
    }

    /** Returns until when the lease is valid. */
    abstract Moment renew(Deadline deadline);

    abstract void remove(Deadline deadline);

    /** Lets a loss name its cause while a renewal is still being retried. */
    final Response sendRenewal(Request request, Deadline deadline) {
        request.onRetry = failure -> lastFailure = failure.message();
        return gateways.call(request, deadline);
    }

    /** Renews first if the grant was slow to arrive, so that the caller gets a lease with time left. */
    final void start(Deadline deadline) {
        try {
            if (untilRenewal() <= 0) {
                do {
                    validUntil = renew(deadline.within(timeout));
                } while (remaining() <= 0);
            }
        } catch (RheaException e) {
            Background.run(this::removeQuietly);
            throw e;
        }
        gateways.closers.add(closer);
        if (gateways.isClosed()) {
            closer.run();
        }
        scheduleRenewal(0, 0);
        watchClock();
    }

    private long remaining() {
        return -validUntil.elapsed();
    }

    private long untilRenewal() {
        return remaining() - Durations.trusted(ttl) + ttl / 3;
    }

    private void scheduleRenewal(long pause, int failures) {
        if (isHeld()) {
            renewalTimer = Background.runAfter(Math.max(untilRenewal(), pause), () -> renewOnce(failures));
        }
    }

    private void renewOnce(int failures) {
        if (!isHeld()) {
            return;
        }
        try {
            extend(renew(Deadline.after(remaining())));
            scheduleRenewal(0, 0);
        } catch (LeaseLostException e) {
            end(e.failure);
        } catch (RheaException e) { // such as a full disk or an expired token, which may pass in time
            lastFailure = e.failure.message();
            scheduleRenewal(Durations.backoff(failures + 1), failures + 1);
        }
    }

    private synchronized void extend(Moment until) {
        if (isHeld()) {
            validUntil = until;
            lastFailure = "no answer";
        }
    }

    /** Looks at least every second, because timers stand still while the machine is suspended. */
    private void watchClock() {
        if (isHeld()) {
            var _ = Background.runAfter(Math.min(remaining(), Durations.SECOND), this::watchClock);
        }
    }

    private void endWithClient() {
        end(new Failure("CLOSED", "the client is closed"));
    }

    private void end(@Nullable Failure loss) {
        ended.complete(Optional.ofNullable(loss));
        gateways.closers.remove(closer);
        Future<?> timer = renewalTimer;
        if (timer != null) {
            timer.cancel(false);
        }
    }

    /** Reads the clock, so it is right even just after the process was paused. Once false, it stays false. */
    public final synchronized boolean isHeld() {
        if (!ended.isDone() && remaining() <= 0) {
            end(new Failure("LEASE_LOST", description + " was not renewed in time: " + lastFailure));
        }
        return !ended.isDone();
    }

    /**
     * Calls the listener once, on one of the client's threads, if the lease is or was lost. It gets a
     * {@link LeaseLostException}, or a {@link ClosedException} if the client was closed. A release does not call it.
     */
    public final void onLoss(Consumer<? super RheaException> listener) {
        requireNonNull(listener, "listener");
        var _ = ended.thenAcceptAsync(
                loss -> loss.ifPresent(failure -> Background.callBack(() -> listener.accept(failure.toException()))),
                Background::run);
    }

    /**
     * Waits until another thread has closed the lease.
     *
     * @throws LeaseLostException if it is lost instead
     * @throws ClosedException if the client is closed
     * @throws CancelledException if the thread is interrupted
     */
    public final void awaitEnd() {
        Futures.await(ended, Long.MAX_VALUE);
        Failure failure = ended.isDone() ? ended.join().orElse(null) : gateways.whyEnded(null);
        if (failure != null) {
            throw failure.toException();
        }
    }

    /**
     * Frees the lock or deletes the key, also on an interrupted thread. It waits for at most the client's timeout.
     * After a failure, the lease is left to expire. Further calls do nothing.
     *
     * @throws LeaseLostException if the lease was lost before, so that the work under it was not protected to its end
     */
    @Override
    public final void close() {
        if (isReleased.getAndSet(true)) {
            return;
        }
        var _ = isHeld();
        end(null);
        Failure loss = ended.join().orElse(null);
        if (loss != null) {
            Futures.despiteInterrupt(this::removeQuietly);
            throw loss.toException();
        }
        Futures.despiteInterrupt(() -> remove(releaseDeadline()));
    }

    /** Waiting much beyond the expiry gains nothing. */
    private Deadline releaseDeadline() {
        return Deadline.after(Math.min(Math.max(remaining(), Durations.SECOND), timeout));
    }

    private void removeQuietly() {
        try {
            remove(releaseDeadline());
        } catch (RheaException e) {
            Background.LOG.log(Level.DEBUG, description + " is left to expire", e);
        }
    }
}
