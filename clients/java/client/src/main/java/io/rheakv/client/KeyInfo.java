package io.rheakv.client;

import java.time.Duration;

/**
 * A key without its value.
 *
 * @param ttl the time left until the key expires, or zero if it does not
 */
public record KeyInfo(String key, Version version, Duration ttl) {}
