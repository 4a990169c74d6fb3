package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.util.Arrays;

/** The keys with a prefix, from {@code start} and below {@code end}. An empty component does not restrict it. */
public record Range(String prefix, String start, String end) {
    public Range {
        requireNonNull(prefix, "prefix");
        requireNonNull(start, "start");
        requireNonNull(end, "end");
    }

    /** The keys that begin with the prefix. */
    public static Range prefix(String prefix) {
        return new Range(prefix, "", "");
    }

    /** The keys from {@code start} and below {@code end}. */
    public static Range between(String start, String end) {
        return new Range("", start, end);
    }

    /** One key. */
    public static Range key(String key) {
        return between(key, key + '\0');
    }

    public boolean contains(String key) {
        byte[] wanted = Keys.toBytes(prefix);
        int mismatch = Arrays.mismatch(wanted, Keys.toBytes(key));
        return (mismatch < 0 || mismatch == wanted.length)
                && Keys.ORDER.compare(key, start) >= 0
                && (end.isEmpty() || Keys.ORDER.compare(key, end) < 0);
    }

    Request request(Route route) {
        var request = new Request(route, null);
        if (!prefix.isEmpty() || (start.isEmpty() && end.isEmpty())) {
            request.query.put("prefix", prefix);
        }
        if (!start.isEmpty()) {
            request.query.put("start", start);
        }
        if (!end.isEmpty()) {
            request.query.put("end", end);
        }
        return request;
    }
}
