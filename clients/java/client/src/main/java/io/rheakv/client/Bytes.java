package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/** An immutable value. */
public final class Bytes {
    /** The value of length 0. */
    public static final Bytes EMPTY = new Bytes(new byte[0]);

    private final byte[] array;

    private Bytes(byte[] array) {
        this.array = array;
    }

    /** Copies the array. */
    public static Bytes of(byte[] bytes) {
        return new Bytes(bytes.clone());
    }

    /** Encodes the text as UTF-8, by the rules of {@link Keys#toBytes}. */
    public static Bytes of(String text) {
        return new Bytes(Keys.toBytes(text));
    }

    /** The caller must not change the array afterwards. */
    static Bytes wrap(byte[] bytes) {
        return new Bytes(bytes);
    }

    byte[] array() {
        return array;
    }

    public int size() {
        return array.length;
    }

    /** Returns a copy. */
    public byte[] toByteArray() {
        return array.clone();
    }

    /** Decodes the value as UTF-8, in which a malformed byte becomes U+FFFD. */
    public String text() {
        return new String(array, UTF_8);
    }

    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Bytes bytes && Arrays.equals(array, bytes.array);
    }

    @Override
    public int hashCode() {
        return Arrays.hashCode(array);
    }

    /** The same as {@link #text()}. */
    @Override
    public String toString() {
        return text();
    }
}
