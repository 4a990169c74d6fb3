package io.rheakv.client;

import java.time.Duration;

/**
 * A key with its value.
 *
 * @param ttl the time left until the key expires, or zero if it does not. Only gets and lists report it.
 */
public record Entry(String key, Bytes value, Version version, Duration ttl) {
    static Entry of(Json json) {
        return new Entry(
                json.key("key"),
                json.bytes("value").orElse(Bytes.EMPTY),
                new Version(json.text("version")),
                Duration.ofMillis(json.number("ttlMs")));
    }

    /** The value as UTF-8. */
    public String text() {
        return value.text();
    }
}
