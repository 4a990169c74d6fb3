package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;
import java.util.Arrays;
import java.util.Comparator;

/**
 * Converts between keys, which are any bytes, and the strings that stand for them. A string is the key's UTF-8. A byte
 * that is not part of valid UTF-8 is an unpaired surrogate from U+DC80 to U+DCFF, as in Python's PEP 383. So every key
 * that a list returns can be passed to another call.
 */
public final class Keys {
    /** The order of the keys' bytes, in which lists return them. It differs from {@link String#compareTo}. */
    public static final Comparator<String> ORDER = Keys::compare;

    private static final int ESCAPE = 0xDC00;

    private Keys() {}

    /** Returns the string for a binary key. */
    public static String fromBytes(byte[] key) {
        return fromBytes(key, 0, key.length);
    }

    static String fromBytes(byte[] bytes, int offset, int length) {
        String text = new String(bytes, offset, length, UTF_8);
        if (text.indexOf(0xFFFD) < 0) {
            return text;
        }
        CharsetDecoder decoder = UTF_8.newDecoder();
        ByteBuffer input = ByteBuffer.wrap(bytes, offset, length);
        CharBuffer output = CharBuffer.allocate(length);
        while (decoder.decode(input, output, true).isError()) {
            output.put((char) (ESCAPE | Byte.toUnsignedInt(input.get())));
        }
        return output.flip().toString();
    }

    /**
     * Returns a key's bytes.
     *
     * @throws RheaException with {@code INVALID_ARGUMENT} for an unpaired surrogate that stands for no byte, which
     *     {@link String#getBytes} would turn into a question mark
     */
    public static byte[] toBytes(String key) {
        for (int i = 0; i < key.length(); i++) {
            if (Character.isSurrogate(key.charAt(i))) {
                return withSurrogates(key);
            }
        }
        return key.getBytes(UTF_8);
    }

    private static byte[] withSurrogates(String key) {
        var bytes = new ByteArrayOutputStream();
        key.codePoints().forEach(point -> {
            if (Character.getType(point) != Character.SURROGATE) {
                bytes.writeBytes(Character.toString(point).getBytes(UTF_8));
            } else if (point >= ESCAPE + 0x80 && point <= ESCAPE + 0xFF) {
                bytes.write(point - ESCAPE);
            } else {
                throw Failure.invalid("the string has half of a surrogate pair, U+%04X".formatted(point));
            }
        });
        return bytes.toByteArray();
    }

    private static int compare(String a, String b) {
        for (int i = 0; i < Math.min(a.length(), b.length()); i++) {
            char x = a.charAt(i);
            char y = b.charAt(i);
            if (x != y) {
                return Character.isSurrogate(x) || Character.isSurrogate(y)
                        ? Arrays.compareUnsigned(toBytes(a), toBytes(b))
                        : x - y;
            }
        }
        return a.length() - b.length();
    }
}
