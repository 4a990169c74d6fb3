package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.ObjectWriteContext;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;

/** A JSON object of the HTTP API. A field that is missing, or has another type, reads as empty. */
record Json(Map<?, ?> fields) {
    private static final JsonFactory FACTORY = JsonFactory.builder()
            .streamReadConstraints(StreamReadConstraints.builder()
                    .maxStringLength(Response.MAX_BYTES)
                    .build())
            .build();

    /** Parses the first {@code length} bytes, or throws {@code UNEXPECTED_RESPONSE}. */
    static Json parse(byte[] bytes, int length) {
        Exception cause = null;
        try (JsonParser parser = FACTORY.createParser(ObjectReadContext.empty(), bytes, 0, length)) {
            if (parser.nextToken() == JsonToken.START_OBJECT && read(parser) instanceof Map<?, ?> fields) {
                return new Json(fields);
            }
        } catch (JacksonException e) {
            cause = e;
        }
        var failure = new Failure("UNEXPECTED_RESPONSE", "the response is not JSON: " + Failure.excerpt(bytes));
        failure.cause = cause;
        throw failure.toException();
    }

    private static @Nullable Object read(JsonParser parser) {
        return switch (parser.currentToken()) {
            case START_OBJECT -> {
                var fields = new HashMap<String, @Nullable Object>();
                for (String name = parser.nextName(); name != null; name = parser.nextName()) {
                    parser.nextToken();
                    fields.put(name, read(parser));
                }
                yield fields;
            }
            case START_ARRAY -> {
                var items = new ArrayList<@Nullable Object>();
                while (parser.nextToken() != JsonToken.END_ARRAY) {
                    items.add(read(parser));
                }
                yield items;
            }
            case VALUE_STRING -> parser.getString();
            case VALUE_NUMBER_INT, VALUE_NUMBER_FLOAT -> parser.getNumberValue();
            case VALUE_TRUE, VALUE_FALSE -> parser.getBooleanValue();
            default -> null;
        };
    }

    /** Takes maps, lists, strings, longs, booleans, and {@link Bytes}, which become base64. */
    static byte[] write(Map<String, ?> fields) {
        var bytes = new ByteArrayOutputStream();
        try (JsonGenerator generator = FACTORY.createGenerator(ObjectWriteContext.empty(), bytes)) {
            write(generator, fields);
        }
        return bytes.toByteArray();
    }

    private static void write(JsonGenerator generator, Object value) {
        switch (value) {
            case Map<?, ?> fields -> {
                generator.writeStartObject();
                fields.forEach((name, field) -> write(generator.writeName((String) name), field));
                generator.writeEndObject();
            }
            case List<?> items -> {
                generator.writeStartArray();
                items.forEach(item -> write(generator, item));
                generator.writeEndArray();
            }
            case Bytes bytes -> generator.writeBinary(bytes.array());
            case Long number -> generator.writeNumber(number);
            case Boolean flag -> generator.writeBoolean(flag);
            default -> generator.writeString((String) value);
        }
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

    /** Reads the text in {@code name}, or else the field with the suffix {@code Base64}. */
    Optional<Bytes> bytes(String name) {
        if (fields.get(name) instanceof String text) {
            return Optional.of(Bytes.wrap(text.getBytes(UTF_8)));
        }
        return fields.get(name + "Base64") instanceof String encoded
                ? Optional.of(Bytes.wrap(Base64.getDecoder().decode(encoded)))
                : Optional.empty();
    }

    /** As {@link #bytes}, in the form of {@link Keys}. */
    String key(String name) {
        return fields.get(name) instanceof String text
                ? text
                : Keys.fromBytes(bytes(name).orElse(Bytes.EMPTY).array());
    }

    List<Json> objects(String name) {
        if (!(fields.get(name) instanceof List<?> items)) {
            return List.of();
        }
        return items.stream()
                .map(item -> new Json(item instanceof Map<?, ?> object ? object : Map.of()))
                .toList();
    }
}
