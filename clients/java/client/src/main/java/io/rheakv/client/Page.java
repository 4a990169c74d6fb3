package io.rheakv.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** A page of a list. Its JSON has the cursor, and in the last page the position or range token. */
record Page(List<Entry> entries, Json json) {
    /** The binary form, which docs/internals/batches.md describes. */
    static final String CONTENT_TYPE = "application/vnd.rhea.page";

    private static final int ENTRY_HEADER_BYTES = 15;

    /** Also takes JSON, which is what a gateway answers if a proxy has dropped the Accept header. */
    static Page of(Response response) {
        if (!response.contentType().equals(CONTENT_TYPE)) {
            Json json = response.json();
            return new Page(json.objects("entries").stream().map(Entry::of).toList(), json);
        }
        byte[] body = response.body();
        int lineEnd = 0;
        while (lineEnd < body.length && body[lineEnd] != '\n') {
            lineEnd++;
        }
        Json json = Json.parse(body, lineEnd);
        var entries = new ArrayList<Entry>();
        ByteBuffer rest = ByteBuffer.wrap(body).position(Math.min(lineEnd + 1, body.length));
        while (rest.hasRemaining()) {
            entries.add(readEntry(body, rest));
        }
        return new Page(entries, json);
    }

    /** Is empty in the last page. */
    String cursor() {
        return json.text("cursor");
    }

    /** Copies, so that an entry that the caller keeps does not keep its page. A value that was left out is empty. */
    private static Entry readEntry(byte[] body, ByteBuffer rest) {
        require(rest.remaining() >= ENTRY_HEADER_BYTES);
        int keyLength = Short.toUnsignedInt(rest.getShort());
        int declared = rest.getInt();
        int valueLength = Math.max(declared, 0);
        int versionLength = Byte.toUnsignedInt(rest.get());
        Duration ttl = Duration.ofMillis(rest.getLong());
        require(declared >= -1 && (long) keyLength + valueLength + versionLength <= rest.remaining());
        int keyAt = rest.position();
        int valueAt = keyAt + keyLength;
        int versionAt = valueAt + valueLength;
        rest.position(versionAt + versionLength);
        return new Entry(
                Keys.fromBytes(body, keyAt, keyLength),
                Bytes.wrap(Arrays.copyOfRange(body, valueAt, versionAt)),
                new Version(new String(body, versionAt, versionLength, ISO_8859_1)),
                ttl);
    }

    private static void require(boolean isWellFormed) {
        if (!isWellFormed) {
            throw new Failure("UNEXPECTED_RESPONSE", "the response is not a page of a list").toException();
        }
    }
}
