package io.rheakv.client;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * Sends a request through any of the gateways until it has a final answer. A call also ends at its deadline, when its
 * thread is interrupted, and when the client is closed.
 */
final class Gateways {
    /** Nothing that could break a header or a batch. The gateway ignores any other invalid one. */
    private static final Pattern TRACEPARENT = Pattern.compile("[!-~]{1,512}");

    final Settings settings;
    final Sessions sessions = new Sessions();
    final Login login = new Login();
    final Connections connections;
    /** Run when the client is closed. */
    final Set<Runnable> closers = ConcurrentHashMap.newKeySet();

    private final @Nullable Interceptor interceptor;
    private final Connections renewalConnections;
    private final CallQueue calls;
    /** So that no backlog of calls costs a lease. */
    private final CallQueue renewals;
    /** Selects the endpoint. */
    private final AtomicLong failures = new AtomicLong();

    private final CountDownLatch closed = new CountDownLatch(1);

    Gateways(Settings settings, @Nullable Interceptor interceptor) {
        this.settings = settings;
        this.interceptor = interceptor;
        connections = new Connections(settings);
        renewalConnections = new Connections(settings);
        calls = new CallQueue(this, connections);
        renewals = new CallQueue(this, renewalConnections);
    }

    /** For a route without an empty answer. */
    Response call(Request request, Deadline deadline) {
        return requireNonNull(find(request, deadline));
    }

    /** Returns null for the route's empty answer. */
    @Nullable
    Response find(Request request, Deadline deadline) {
        try {
            return resumable(request, deadline);
        } finally {
            if (request.isWrite()) {
                sessions.end(request.identity);
            }
        }
    }

    /** As {@link #find}, but a write keeps its identity for another call, so the caller must end that. */
    @Nullable
    Response resumable(Request request, Deadline deadline) {
        Interceptor.Span span = begin(request);
        RheaException thrown = null;
        try {
            return retry(request, deadline);
        } catch (RheaException e) {
            thrown = e;
            throw e;
        } finally {
            if (span != null) {
                RheaException failure = thrown;
                Background.callBack(() -> span.end(failure));
            }
        }
    }

    private Interceptor.@Nullable Span begin(Request request) {
        if (interceptor == null) {
            return null;
        }
        Interceptor.Span span = null;
        try {
            span = interceptor.begin(new Interceptor.Call(request.route.operation, request.key));
            String traceparent = span.traceparent();
            if (traceparent != null && TRACEPARENT.matcher(traceparent).matches()) {
                request.headers.put("traceparent", traceparent);
            }
        } catch (RuntimeException e) {
            Background.LOG.log(Level.ERROR, "The interceptor of Rhea's client has failed", e);
        }
        return span;
    }

    private @Nullable Response retry(Request request, Deadline deadline) {
        long limit = deadline.attemptLimit() + request.waitNanos;
        long total = deadline.remaining();
        boolean isRenewal = request.route.mode == Route.Mode.RENEWAL;
        Failure last = null;
        for (int attempts = 0; !hasEnded(deadline); attempts++) {
            Outcome outcome = attempt(request, deadline, isRenewal ? renewalLimit(deadline, total, limit) : limit);
            if (outcome instanceof Response response) {
                login.accept();
                return response;
            }
            var failure = (Failure) outcome;
            if (failure.outcome.equals(Failure.FINAL)) {
                login.accept();
            }
            if (!failure.user.isEmpty() && "".equals(request.headers.get("user"))) {
                request.headers.put("user", failure.user);
                request.isUnknown = false; // every copy without the name is refused
                continue;
            }
            if (failure.issueAtMs > 0
                    && request.isWrite()
                    && sessions.correctClock(request.identity, request.sent, failure.issueAtMs, failure.rememberedMs)) {
                last = failure;
                sleep(Durations.backoff(attempts) / 4, deadline);
                continue;
            }
            // A gateway speaks only for its own attempt, and a proxy may have sent the request to another before.
            boolean mayDiffer = failure.status != 0 && !failure.outcome.equals(Failure.INVALID);
            request.isUnknown = request.isWrite() && (request.isUnknown || failure.maybeApplied || mayDiffer);
            if (!failure.isTemporary) {
                return conclude(request, failure);
            }
            if (!isCancelled()) {
                failOver(failure);
            }
            if (last == null || !hasEnded(deadline)) {
                last = failure;
            }
            request.onRetry.accept(last);
            sleep(Math.max(Durations.backoff(attempts), failure.retryAfterNanos), deadline);
        }
        Failure failure = whyEnded(last);
        failure.maybeApplied = request.isUnknown;
        throw failure.toException();
    }

    /**
     * Keeps the attempts short in the first half of a renewal's time, because behind one address each of them may reach
     * the same gateway that hangs. The second half has the usual limit, for a cluster that is merely slow.
     */
    private static long renewalLimit(Deadline deadline, long total, long usual) {
        long brief = Math.max(total / 16, Durations.SECOND);
        return deadline.remaining() - brief >= total / 2 ? Math.min(brief, usual) : usual;
    }

    private Outcome attempt(Request request, Deadline deadline, long limit) {
        if (!request.isUnknown) {
            request.sent = Moment.now();
        }
        if (request.prepare != null) {
            request.prepare.run();
        }
        return switch (request.route.mode) {
            case READ, WRITE -> calls.attempt(request, deadline, limit);
            case RENEWAL -> attemptRenewal(request, deadline, limit);
            case ALONE -> attemptAlone(request, deadline.within(limit));
        };
    }

    private Outcome attemptRenewal(Request request, Deadline deadline, long limit) {
        long generation = renewalConnections.generation();
        Outcome outcome = renewals.attempt(request, deadline, limit);
        // Behind one address, only a new connection can reach another gateway. A busy gateway gets no further load.
        if (outcome instanceof Failure failure && failure.isTemporary && failure.status != 429) {
            renewalConnections.replace(generation);
        }
        return outcome;
    }

    Outcome attemptAlone(Request request, Deadline deadline) {
        LoneExchange exchange = request.prefetched != null ? request.prefetched : startAlone(request);
        request.prefetched = null;
        return exchange.await(deadline);
    }

    /** Starts the first attempt of a read that the caller may or may not {@link #call} later. */
    void prefetch(Request request, Deadline deadline) {
        LoneExchange exchange = startAlone(request);
        exchange.expireAfter(deadline.attemptLimit());
        request.prefetched = exchange;
    }

    private LoneExchange startAlone(Request request) {
        var exchange = new LoneExchange(settings, turn(), request.route);
        exchange.start(connections, request, Background.SENDERS);
        return exchange;
    }

    /** Ends a call with a failure that no retry would change. */
    private @Nullable Response conclude(Request request, Failure failure) {
        if (failure.status == 0 || failure.code.equals("UNEXPECTED_RESPONSE") || failure.code.equals("UNKNOWN_PATH")) {
            failOver(failure);
        }
        failure.maybeApplied = request.isUnknown && !failure.outcome.equals(Failure.FINAL);
        if (failure.code.equals(request.route.emptyCode) && !failure.maybeApplied) {
            return null;
        }
        if (failure.code.equals("CONDITION_FAILED") && isFenced(request.checks, failure.failedCheck)) {
            failure.code = "FENCED";
            failure.detail = "the lock is no longer held with this fencing token: " + failure.detail;
        }
        throw failure.toException();
    }

    private static boolean isFenced(List<Check> checks, int failedCheck) {
        return (failedCheck >= 0 && failedCheck < checks.size())
                ? checks.get(failedCheck).isOfLock()
                : !checks.isEmpty() && checks.stream().allMatch(Check::isOfLock);
    }

    long turn() {
        return failures.get();
    }

    /** Moves on to the next endpoint, once for all the requests that have failed on this one. */
    void failOver(Failure failure) {
        if (failures.compareAndSet(failure.turn, failure.turn + 1) && failure.isTimeout) {
            // Behind one address, the idle connections may lead to the same dead gateway.
            connections.replace(connections.generation());
        }
    }

    boolean isClosed() {
        return closed.getCount() == 0;
    }

    boolean isCancelled() {
        return isClosed() || Thread.currentThread().isInterrupted();
    }

    boolean hasEnded(Deadline deadline) {
        return isCancelled() || deadline.remaining() <= 0;
    }

    /** Says why {@link #hasEnded} is true, and adds the last failure. */
    Failure whyEnded(@Nullable Failure last) {
        Failure failure;
        if (isClosed()) {
            failure = new Failure("CLOSED", "the client is closed");
        } else if (Thread.currentThread().isInterrupted()) {
            failure = new Failure("CANCELLED", "the thread was interrupted");
        } else {
            failure = Failure.unavailable("the call has timed out", false);
        }
        if (last != null) {
            failure.detail += "; last failure: " + last.detail;
            failure.cause = last.cause;
        }
        return failure;
    }

    /** Returns early once {@link #hasEnded} is true. */
    void sleep(long nanos, Deadline deadline) {
        try {
            var _ = closed.await(Math.min(nanos, deadline.remaining()), NANOSECONDS);
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
    }

    void close() {
        closed.countDown();
        closers.forEach(Runnable::run);
        connections.close();
        renewalConnections.close();
    }
}
