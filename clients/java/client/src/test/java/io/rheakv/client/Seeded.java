package io.rheakv.client;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Random;
import java.util.function.Consumer;

/** Random inputs that SEED replays. */
final class Seeded {
    private static final long SEED = Long.parseLong(System.getenv().getOrDefault("SEED", "" + System.nanoTime()));

    static {
        System.out.println("SEED=" + SEED);
    }

    private final Random random = new Random(SEED);

    int below(int bound) {
        return random.nextInt(bound);
    }

    byte[] bytes(int maxLength) {
        var bytes = new byte[below(maxLength + 1)];
        random.nextBytes(bytes);
        return bytes;
    }

    /** Passes the first bytes on in pieces of any size. */
    void inPieces(byte[] bytes, int length, Consumer<List<ByteBuffer>> receiver) {
        for (int at = 0; at < length; ) {
            int size = 1 + below(Math.min(length - at, 40));
            receiver.accept(List.of(ByteBuffer.wrap(bytes, at, size)));
            at += size;
        }
    }
}
