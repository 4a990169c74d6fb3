package io.rheakv.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Parses the response to a batch as it arrives (docs/internals/batches.md). */
final class BatchResults {
    static final String CONTENT_TYPE = "application/vnd.rhea.batch";

    private static final int MAX_LINE_BYTES = 16 << 10;

    /** The answer to the call at an index. */
    record Result(int index, Outcome outcome) {}

    private record Head(int index, int status, int length, Version version, long ttlMs, String retryAfter) {}

    private final Buffer buffer = new Buffer();
    /** Of the result whose body is incomplete. */
    private @Nullable Head head;

    void append(List<ByteBuffer> buffers) {
        buffer.append(buffers);
    }

    /**
     * Returns null until another result is complete.
     *
     * @throws IllegalArgumentException if the response is malformed
     */
    @Nullable
    Result next() {
        while (head == null) {
            byte[] line = buffer.takeLine();
            if (line == null) {
                require(buffer.size() <= MAX_LINE_BYTES);
                return null;
            }
            // An empty line is a heartbeat.
            head = line.length == 0 ? null : parseHead(new String(line, ISO_8859_1));
        }
        Head complete = head;
        if (buffer.size() < complete.length) {
            return null;
        }
        head = null;
        byte[] body = buffer.take(complete.length);
        if (complete.status / 100 == 2) {
            return new Result(complete.index, new Response(body, complete.version, complete.ttlMs, ""));
        }
        Failure failure = Failure.ofProblem(body, complete.retryAfter);
        return new Result(complete.index, failure != null ? failure : malformed());
    }

    static Failure malformed() {
        return Failure.unavailable("the response to a batch is malformed", true);
    }

    private static Head parseHead(String line) {
        String[] words = line.split(" ", -1);
        require(words.length >= 3);
        Version version = Version.NONE;
        long ttlMs = 0;
        String retryAfter = "";
        for (int i = 3; i < words.length; i++) {
            String field = words[i];
            String value = field.substring(field.indexOf(':') + 1);
            if (field.startsWith("etag:")) {
                version = new Version(value.replace("\"", ""));
            } else if (field.startsWith("rhea-ttl-ms:")) {
                ttlMs = Long.parseLong(value);
            } else if (field.startsWith("retry-after:")) {
                retryAfter = value;
            }
        }
        return new Head(count(words[0]), count(words[1]), count(words[2]), version, ttlMs, retryAfter);
    }

    private static int count(String word) {
        int count = Integer.parseInt(word);
        require(count >= 0 && count <= Response.MAX_BYTES);
        return count;
    }

    private static void require(boolean isWellFormed) {
        if (!isWellFormed) {
            throw new IllegalArgumentException("the response to a batch is malformed");
        }
    }
}
