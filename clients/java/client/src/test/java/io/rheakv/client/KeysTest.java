package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayOutputStream;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;

class KeysTest {
    private final Seeded random = new Seeded();

    /** Pieces of characters of all lengths, so that many keys are valid UTF-8, or nearly. */
    private byte[] key() {
        var key = new ByteArrayOutputStream();
        for (int parts = random.below(4); parts > 0; parts--) {
            byte[] part =
                    List.of("a", "é", "\uFFFD", "😀", "💀").get(random.below(5)).getBytes(UTF_8);
            key.write(part, 0, part.length - random.below(4) / 3);
            key.writeBytes(random.bytes(1));
        }
        return key.toByteArray();
    }

    @Test
    void anyBytesSurviveAsAStringAndKeepTheirOrder() {
        for (int i = 0; i < 5_000; i++) {
            byte[] a = key();
            byte[] b = key();
            assertArrayEquals(a, Keys.toBytes(Keys.fromBytes(a)));
            assertEquals(
                    Integer.signum(Arrays.compareUnsigned(a, b)),
                    Integer.signum(Keys.ORDER.compare(Keys.fromBytes(a), Keys.fromBytes(b))));
        }
    }

    @Test
    void halfACharacterIsRefusedInsteadOfNamingAnotherKey() {
        assertEquals(
                "INVALID_ARGUMENT",
                assertThrows(RheaException.class, () -> Keys.toBytes("😀".substring(0, 1)))
                        .code());
    }
}
