package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Parses server-sent events. It returns only complete ones, so a broken stream never yields data without its id. */
final class EventParser {
    record Event(String name, String id, Bytes data) {}

    private final Buffer buffer = new Buffer();
    private String name = "";
    private String id = "";
    private Bytes data = Bytes.EMPTY;

    void append(List<ByteBuffer> buffers) {
        buffer.append(buffers);
    }

    /** Returns null until another event is complete. */
    @Nullable
    Event next() {
        for (byte[] line = buffer.takeLine(); line != null; line = buffer.takeLine()) {
            int end = line.length > 0 && line[line.length - 1] == '\r' ? line.length - 1 : line.length;
            if (end > 0) {
                readField(line, end);
            } else if (!name.isEmpty()) {
                var event = new Event(name, id, data);
                name = "";
                id = "";
                data = Bytes.EMPTY;
                return event;
            }
        }
        return null;
    }

    private void readField(byte[] line, int end) {
        int colon = 0;
        while (colon < end && line[colon] != ':') {
            colon++;
        }
        int start = Math.min(colon + 1 < end && line[colon + 1] == ' ' ? colon + 2 : colon + 1, end);
        switch (new String(line, 0, colon, UTF_8)) {
            case "event" -> name = new String(line, start, end - start, UTF_8);
            case "id" -> id = new String(line, start, end - start, UTF_8);
            case "data" -> data = Bytes.wrap(Arrays.copyOfRange(line, start, end));
            default -> {} // a comment, or a field such as retry
        }
    }
}
