package io.rheakv.client;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Bytes of a response that have arrived, and are not parsed yet. */
final class Buffer {
    private static final int KEPT_BYTES = 1 << 20;

    private byte[] bytes = Bytes.EMPTY.array();
    private int start;
    private int end;
    /** Invariant: the first {@code searched} bytes have no line feed. */
    private int searched;

    int size() {
        return end - start;
    }

    /** Makes room for this many further bytes. */
    void reserve(int more) {
        if (more <= bytes.length - end) {
            return;
        }
        int size = size();
        byte[] target = size + more <= bytes.length / 2 ? bytes : new byte[Math.max(size + more, size * 2)];
        System.arraycopy(bytes, start, target, 0, size);
        bytes = target;
        start = 0;
        end = size;
    }

    /** Returns the new size. */
    int append(List<ByteBuffer> buffers) {
        for (ByteBuffer buffer : buffers) {
            int length = buffer.remaining();
            reserve(length);
            buffer.get(bytes, end, length);
            end += length;
        }
        return size();
    }

    /** Removes and returns the first bytes. */
    byte[] take(int length) {
        byte[] taken;
        if (length == bytes.length) {
            taken = bytes;
            bytes = Bytes.EMPTY.array();
        } else {
            taken = Arrays.copyOfRange(bytes, start, start + length);
        }
        skip(length);
        return taken;
    }

    /** Removes a line, and returns it without its line feed. Returns null if no line is complete. */
    byte @Nullable [] takeLine() {
        for (; searched < size(); searched++) {
            if (bytes[start + searched] == '\n') {
                byte[] line = Arrays.copyOfRange(bytes, start, start + searched);
                skip(searched + 1);
                return line;
            }
        }
        return null;
    }

    private void skip(int length) {
        start += length;
        searched = 0;
        if (start == end) {
            start = 0;
            end = 0;
            bytes = bytes.length > KEPT_BYTES ? Bytes.EMPTY.array() : bytes;
        }
    }
}
