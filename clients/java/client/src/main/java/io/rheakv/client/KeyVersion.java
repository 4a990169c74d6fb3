package io.rheakv.client;

import java.time.Duration;
import java.time.Instant;
import java.util.Locale;
import java.util.Optional;

/**
 * One change in a key's history.
 *
 * @param version {@link Version#NONE} for an expiry, and for a deletion that was not recorded
 * @param value empty unless the change is a put whose value was neither purged nor dropped for its size
 * @param ttl the one with which the value was written, or zero
 * @param author empty for an expiry, and without a time
 * @param time on the store's clock; empty if the change was not recorded, such as one from before history was kept
 */
public record KeyVersion(
        Kind kind,
        Version version,
        Optional<Bytes> value,
        Duration ttl,
        Optional<String> author,
        Optional<Instant> time) {
    /** What happened to the key. */
    public enum Kind {
        PUT,
        DELETE,
        EXPIRE
    }

    static KeyVersion of(Json json) {
        return new KeyVersion(
                Kind.valueOf(json.text("change").toUpperCase(Locale.ROOT)),
                new Version(json.text("version")),
                json.bytes("value"),
                Duration.ofMillis(json.number("ttlMs")),
                Optional.of(json.text("author")).filter(author -> !author.isEmpty()),
                json.has("time") ? Optional.of(Instant.parse(json.text("time"))) : Optional.empty());
    }
}
