package io.rheakv.client;

import java.time.Duration;

/** What a put does to a key's expiry. */
public final class Expiry implements PutOption {
    final String name;
    final Object value;

    private Expiry(String name, Object value) {
        this.name = name;
        this.value = value;
    }

    /** Makes the key expire after a TTL of at least a millisecond. */
    public static Expiry after(Duration ttl) {
        return new Expiry("ttlMs", Durations.millis("a TTL", ttl));
    }

    /** Leaves the key's expiry as it is. The put fails with the code {@code NOT_FOUND} if the key does not exist. */
    public static Expiry keep() {
        return new Expiry("keepTtl", true);
    }

    /** Makes the key permanent, also in a conditional put. */
    public static Expiry never() {
        return new Expiry("keepTtl", false);
    }
}
