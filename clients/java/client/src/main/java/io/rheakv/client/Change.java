package io.rheakv.client;

import java.util.Optional;

/** What happened to one key. */
public sealed interface Change {
    String key();

    /** The replaced value, with {@link WatchOption#withPrevious()}. It is empty if there was none, or if omitted. */
    Optional<Bytes> previous();

    /** Whether the replaced value is left out, because over 16 MiB were replaced at once. */
    boolean isPreviousOmitted();

    /** The key was written. */
    record Put(String key, Bytes value, Version version, Optional<Bytes> previous, boolean isPreviousOmitted)
            implements Change {}

    /** The key was deleted. */
    record Delete(String key, Optional<Bytes> previous, boolean isPreviousOmitted) implements Change {}

    /** The key's TTL has ended. */
    record Expire(String key, Optional<Bytes> previous, boolean isPreviousOmitted) implements Change {}
}
