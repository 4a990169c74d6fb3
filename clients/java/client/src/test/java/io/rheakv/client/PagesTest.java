package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(20)
class PagesTest {
    /** The numbers of the pages that were asked for. */
    private final BlockingQueue<Integer> requests = new LinkedBlockingQueue<>();

    private boolean hasFailed;

    /** Has three pages of two keys, and fails the first request for the last. */
    private void serve(HttpExchange exchange) throws IOException {
        String query = exchange.getRequestURI().getQuery();
        int page = query.contains("cursor") ? Integer.parseInt(query.replaceAll(".*cursor=(\\d).*", "$1")) : 0;
        requests.add(page);
        boolean fails = page == 2 && !hasFailed;
        hasFailed |= fails;
        String body = "{'entries':[{'key':'%da'},{'key':'%db'}],'cursor':'%s'}"
                .formatted(page, page, page == 2 ? "" : page + 1);
        try (exchange) {
            exchange.sendResponseHeaders(fails ? 503 : 200, 0);
            exchange.getResponseBody().write(body.replace('\'', '"').getBytes(UTF_8));
        }
    }

    @Test
    void readsOnePageAheadAndRepeatsThatRequestIfItFails() throws Exception {
        var server =
                HttpServer.create(new InetSocketAddress(InetAddress.ofLiteral("127.0.0.1"), 0), 0, "/", this::serve);
        server.start();
        try (var kv = RheaClient.builder()
                .environment(Map.of())
                .endpoints("http://127.0.0.1:" + server.getAddress().getPort())
                .build()) {
            Iterator<Entry> entries = kv.list(Range.prefix("")).iterator();
            assertEquals(
                    List.of("0a", "0b"),
                    List.of(entries.next().key(), entries.next().key()));
            assertEquals(List.of(0, 1), List.of(requests.take(), requests.take()));
            assertEquals("1a", entries.next().key());
            assertEquals(2, requests.take());
            assertEquals(
                    List.of("1b", "2a"),
                    List.of(entries.next().key(), entries.next().key()));
            assertEquals(List.of(2), List.copyOf(requests));
        } finally {
            server.stop(0);
        }
    }
}
