package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class ParsersTest {
    private final Seeded random = new Seeded();
    private final ByteArrayOutputStream wire = new ByteArrayOutputStream();
    /** Where each message of the wire ends. */
    private final List<Integer> ends = new ArrayList<>();

    private void write(String text) {
        wire.writeBytes(text.getBytes(UTF_8));
    }

    private int completeWithin(int length) {
        return (int) ends.stream().filter(end -> end <= length).count();
    }

    @Test
    void aTruncatedBatchYieldsExactlyItsCompleteResults() {
        var expected = new ArrayList<List<?>>();
        for (int index = 0; index < 12; index++) {
            byte[] body = random.bytes(30);
            write("\n".repeat(random.below(3)));
            write("%d 200 %d later:x etag:\"v1-%d\" rhea-ttl-ms:7\n".formatted(index, body.length, index));
            wire.writeBytes(body);
            ends.add(wire.size());
            expected.add(List.of(index, Bytes.of(body), "v1-" + index, 7L));
        }
        for (int length = 0; length <= wire.size(); length++) {
            var parser = new BatchResults();
            var found = new ArrayList<List<?>>();
            random.inPieces(wire.toByteArray(), length, piece -> {
                parser.append(piece);
                for (var result = parser.next(); result != null; result = parser.next()) {
                    var got = (Response) result.outcome();
                    found.add(List.of(
                            result.index(), Bytes.of(got.body()), got.version().text(), got.ttlMs()));
                }
            });
            assertEquals(expected.subList(0, completeWithin(length)), found);
        }
    }

    @Test
    void aMalformedBatchIsRefused() {
        for (String text : List.of("<html>\n", "0 200 -1\n", "0 200 999999999\n", "0 200\n", "x".repeat(20_000))) {
            var parser = new BatchResults();
            parser.append(List.of(UTF_8.encode(text)));
            assertThrows(IllegalArgumentException.class, parser::next);
        }
    }

    @Test
    void aTruncatedStreamYieldsExactlyItsCompleteEvents() {
        var expected = new ArrayList<EventParser.Event>();
        for (int index = 0; index < 12; index++) {
            String data = "é: ".repeat(random.below(9));
            String text = ": comment\n\nevent: changes\ndata: %s\nid:%d\n\n".formatted(data, index);
            write(random.below(2) == 0 ? text : text.replace("\n", "\r\n"));
            ends.add(wire.size());
            expected.add(new EventParser.Event("changes", "" + index, Bytes.of(data)));
        }
        for (int length = 0; length <= wire.size(); length++) {
            var parser = new EventParser();
            var found = new ArrayList<EventParser.Event>();
            random.inPieces(wire.toByteArray(), length, piece -> {
                parser.append(piece);
                Stream.generate(parser::next).takeWhile(Objects::nonNull).forEach(found::add);
            });
            assertEquals(expected.subList(0, completeWithin(length)), found);
        }
    }

    @Test
    void aPageParsesOnlyIfItEndsWithAnEntry() {
        var expected = new ArrayList<Entry>();
        write("{\"cursor\":\"c\"}\n");
        int start = wire.size();
        for (int index = 0; index < 12; index++) {
            byte[] key = random.bytes(9);
            byte[] value = random.bytes(9);
            var header = ByteBuffer.allocate(15).putShort((short) key.length).putInt(value.length);
            Stream.of(header.put((byte) 4).putLong(index).array(), key, value).forEach(wire::writeBytes);
            write("v1-1");
            ends.add(wire.size());
            expected.add(
                    new Entry(Keys.fromBytes(key), Bytes.of(value), new Version("v1-1"), Duration.ofMillis(index)));
        }
        for (int length = start + 1; length <= wire.size(); length++) {
            var response = new Response(Arrays.copyOf(wire.toByteArray(), length), Version.NONE, 0, Page.CONTENT_TYPE);
            if (ends.contains(length)) {
                assertEquals(
                        expected.subList(0, completeWithin(length)),
                        Page.of(response).entries());
            } else {
                assertThrows(RheaException.class, () -> Page.of(response));
            }
        }
    }
}
