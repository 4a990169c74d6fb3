package io.rheakv.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.Objects.requireNonNull;

import java.util.Base64;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** A request with what lasts over its attempts. One thread uses it at a time. */
final class Request {
    private static final HexFormat HEX = HexFormat.of().withUpperCase();

    final Route route;
    final @Nullable String key;
    final Map<String, String> query = new LinkedHashMap<>();
    /** Names are in lower case, and values have no spaces. */
    final Map<String, String> headers = new LinkedHashMap<>();

    final Sessions.Identity identity = new Sessions.Identity();
    byte[] body = Bytes.EMPTY.array();
    /** Those of a transaction. */
    List<Check> checks = List.of();
    /** How long the gateway may hold the request. */
    long waitNanos;
    /** Called before each attempt, for parameters that depend on the time. */
    @Nullable
    Runnable prepare;
    /** Is told of each failed attempt that is retried. */
    Consumer<Failure> onRetry = _ -> {};
    /** No later than the attempt that was applied. */
    Moment sent = Moment.now();
    /** The next attempt, if it has been started ahead of the call. */
    @Nullable
    LoneExchange prefetched;
    /** Whether any attempt may have been applied. */
    boolean isUnknown;

    Request(Route route, @Nullable String key) {
        this.route = route;
        this.key = key;
    }

    static Request forKey(Route route, String key) {
        return new Request(route, requireNonNull(key, "key"));
    }

    boolean isWrite() {
        return route.mode == Route.Mode.WRITE;
    }

    /** Sets a parameter that comes from an option. */
    void parameter(String name, Object value) {
        if (query.put(name, value.toString()) != null) {
            throw Failure.invalid("two options set " + name + ": leave one out");
        }
    }

    Request copy() {
        var copy = new Request(route, key);
        copy.query.putAll(query);
        copy.headers.putAll(headers);
        return copy;
    }

    /** The path and query of a request of its own. It encodes the key, because proxies rewrite "//" and "..". */
    String target() {
        var target = new StringBuilder(route.path);
        if (key != null) {
            String encoded = Base64.getUrlEncoder().withoutPadding().encodeToString(Keys.toBytes(key));
            target.append('/').append(encoded).append("?keyEncoding=base64url");
        }
        return appendQuery(target, key == null ? '?' : '&').toString();
    }

    /** The line of a call in a batch, without its session and line feed. No proxy rewrites the paths in a batch. */
    byte[] line() {
        var line = new StringBuilder(96).append(route.method).append(' ').append(route.path);
        if (key != null) {
            appendEscaped(line.append('/'), key);
        }
        appendQuery(line, '?').append(' ').append(body.length);
        headers.forEach(
                (name, value) -> line.append(' ').append(name).append(':').append(value));
        return line.toString().getBytes(ISO_8859_1);
    }

    private StringBuilder appendQuery(StringBuilder target, char first) {
        char separator = first;
        for (var parameter : query.entrySet()) {
            appendEscaped(target.append(separator).append(parameter.getKey()).append('='), parameter.getValue());
            separator = '&';
        }
        return target;
    }

    static String escape(String text) {
        return appendEscaped(new StringBuilder(), text).toString();
    }

    private static StringBuilder appendEscaped(StringBuilder target, String text) {
        for (byte b : Keys.toBytes(text)) {
            if (b > 0 && (Character.isLetterOrDigit(b) || "/-_.~:".indexOf(b) >= 0)) {
                target.append((char) b);
            } else {
                target.append('%').append(HEX.toHighHexDigit(b)).append(HEX.toLowHexDigit(b));
            }
        }
        return target;
    }
}
