package io.rheakv.client;

import static java.util.Objects.requireNonNull;

/** A held lock. It is not reentrant, and belongs to no thread: any may close it. */
public final class Lock extends Lease {
    private final String name;
    private final long ttlMs;
    private final String handle;
    private final long token;

    /** Takes the grant that is the response to the attempt. */
    Lock(Gateways gateways, Request attempt, Json grant, long ttlMs, long timeout) {
        String name = requireNonNull(attempt.key);
        super(gateways, "lock \"" + name + '"', ttlMs * Durations.MILLISECOND, timeout, validUntil(attempt, grant));
        this.name = name;
        this.ttlMs = ttlMs;
        handle = grant.text("handle");
        token = grant.number("fencingToken");
    }

    /** Counts the time that the gateway grants from when the request was sent. */
    private static Moment validUntil(Request request, Json grant) {
        return request.sent.plus(grant.number("validMs") * Durations.MILLISECOND);
    }

    public String name() {
        return name;
    }

    /** The fencing token, which is higher than that of every earlier holder. */
    public long token() {
        return token;
    }

    /**
     * Makes a transaction fail with a {@link FencedException} unless the lock is still held. Only this stops the write
     * of a holder that was paused after it last looked at its lease.
     */
    public Check check() {
        return Check.hasToken(name, token);
    }

    private Request withHandle(Route route) {
        Request request = Request.forKey(route, name);
        request.parameter("handle", handle);
        return request;
    }

    @Override
    Moment renew(Deadline deadline) {
        Request request = withHandle(Route.RENEW_LOCK);
        request.parameter("leaseMs", ttlMs);
        return validUntil(request, sendRenewal(request, deadline).json());
    }

    @Override
    void remove(Deadline deadline) {
        gateways.call(withHandle(Route.UNLOCK), deadline);
    }
}
