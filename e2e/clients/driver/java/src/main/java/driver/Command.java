package driver;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.rheakv.client.Bytes;
import io.rheakv.client.Condition;
import io.rheakv.client.Expiry;
import io.rheakv.client.Keys;
import io.rheakv.client.Range;
import io.rheakv.client.Version;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import tools.jackson.jr.ob.JSON;

/** A line of the input, or an object within it. Keys and values have one character per byte. */
record Command(Map<?, ?> fields) {
    static Command parse(String line) {
        return new Command(JSON.std.mapFrom(line));
    }

    static String keyOf(String latin1) {
        return Keys.fromBytes(latin1.getBytes(ISO_8859_1));
    }

    boolean has(String name) {
        return fields.get(name) != null;
    }

    String text(String name) {
        return fields.get(name) instanceof String text ? text : "";
    }

    long number(String name) {
        return fields.get(name) instanceof Number number ? number.longValue() : 0;
    }

    boolean flag(String name) {
        return fields.get(name) instanceof Boolean flag && flag;
    }

    Duration millis(String name) {
        return Duration.ofMillis(number(name));
    }

    <T> Stream<T> items(String name, Class<T> type) {
        return fields.get(name) instanceof List<?> items ? items.stream().map(type::cast) : Stream.empty();
    }

    Stream<Command> commands(String name) {
        return items(name, Object.class).map(item -> new Command((Map<?, ?>) item));
    }

    Map<String, String> strings(String name) {
        var strings = new HashMap<String, String>();
        if (fields.get(name) instanceof Map<?, ?> map) {
            map.forEach((key, value) -> strings.put(String.valueOf(key), String.valueOf(value)));
        }
        return strings;
    }

    String key() {
        return keyOf(text("key"));
    }

    Bytes value() {
        return Bytes.of(text("value").getBytes(ISO_8859_1));
    }

    Range range() {
        return has("key")
                ? Range.key(key())
                : new Range(keyOf(text("prefix")), keyOf(text("start")), keyOf(text("end")));
    }

    Instant at() {
        return Instant.parse(text("at"));
    }

    Optional<Condition> condition() {
        return has("version")
                ? Optional.of(Condition.ifVersion(new Version(text("version"))))
                : Optional.of(Condition.ifAbsent()).filter(_ -> flag("absent"));
    }

    Optional<Expiry> expiry() {
        if (has("keepTtl")) {
            return Optional.of(flag("keepTtl") ? Expiry.keep() : Expiry.never());
        }
        return has("ttlMs") ? Optional.of(Expiry.after(millis("ttlMs"))) : Optional.empty();
    }
}
