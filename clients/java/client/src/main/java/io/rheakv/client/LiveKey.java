package io.rheakv.client;

/** A key that is kept alive. */
public final class LiveKey extends Lease {
    private final String key;
    private final Version version;
    private final long ttlMs;

    LiveKey(Gateways gateways, String key, Version version, long ttlMs, long timeout, Moment sent) {
        long ttl = ttlMs * Durations.MILLISECOND;
        super(gateways, "key \"" + key + '"', ttl, timeout, sent.plus(Durations.trusted(ttl)));
        this.key = key;
        this.version = version;
        this.ttlMs = ttlMs;
    }

    public String key() {
        return key;
    }

    /** It stays the same through renewals. */
    public Version version() {
        return version;
    }

    private Request ifUnchanged(Route route) {
        Request request = Request.forKey(route, key);
        Condition.ifVersion(version).applyTo(request);
        return request;
    }

    @Override
    Moment renew(Deadline deadline) {
        Request request = ifUnchanged(Route.RENEW);
        request.parameter("ttlMs", ttlMs);
        try {
            sendRenewal(request, deadline);
        } catch (RheaException e) {
            if (e instanceof ConditionFailedException || e.code().equals("NOT_FOUND")) {
                throw new Failure("LEASE_LOST", "key \"" + key + "\" was deleted or overwritten").toException();
            }
            throw e;
        }
        return request.sent.plus(Durations.trusted(ttlMs * Durations.MILLISECOND));
    }

    @Override
    void remove(Deadline deadline) {
        try {
            gateways.call(ifUnchanged(Route.DELETE), deadline);
        } catch (ConditionFailedException _) {
            // The key is gone, or is somebody else's.
        }
    }
}
