package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.SortedMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** What only the Java client has. The scenarios of e2e/clients test the rest, and run this with a gateway. */
@EnabledIfEnvironmentVariable(named = "RHEA_URL", matches = ".+")
@Timeout(120)
class RheaClientTest {
    private static final Duration LONG = Duration.ofHours(1);

    private final String prefix = "java/" + UUID.randomUUID() + "/";
    private final String key = prefix + "k";
    private final RheaClient kv = builder().build();

    private static RheaClient.Builder builder() {
        return RheaClient.builder().environment(Map.of()).endpoints(requireNonNull(System.getenv("RHEA_URL")));
    }

    @AfterEach
    void close() {
        kv.close();
    }

    @Test
    void aFencedWriteIsNoFailedCondition() {
        Check held;
        try (Lock lock = kv.lock(key, LONG)) {
            held = lock.check();
            var txn = new Txn().check(held).check(Check.hasValue(key, "other"));
            assertEquals(
                    OptionalInt.of(1),
                    assertThrows(ConditionFailedException.class, () -> kv.commit(txn))
                            .failedCheck());
        }
        assertThrows(
                FencedException.class,
                () -> kv.commit(new Txn().check(Check.absent(key)).check(held).put(key, "")));
    }

    @Test
    void anInterruptedThreadSendsNothingButStillReleases() {
        try (Lock _ = kv.lock(key, LONG)) {
            Thread.currentThread().interrupt();
            assertThrows(CancelledException.class, () -> kv.put(key, ""));
        }
        assertTrue(Thread.interrupted());
        assertEquals(List.of(Optional.empty(), Optional.empty()), List.of(kv.get(key), kv.holder(key)));
    }

    @Test
    void anInterruptedWriteThatWasSentHasAnUnknownOutcome() throws Exception {
        try (var silent = new ServerSocket(0, 1, InetAddress.ofLiteral("127.0.0.1"));
                var client = builder()
                        .endpoints("http://127.0.0.1:" + silent.getLocalPort())
                        .build()) {
            var failure = new CompletableFuture<RheaException>();
            var writer = Thread.startVirtualThread(
                    () -> failure.complete(assertThrows(RheaException.class, () -> client.put(key, "value\n"))));
            try (var request =
                    new BufferedReader(new InputStreamReader(silent.accept().getInputStream(), UTF_8))) {
                assertTrue(request.lines().anyMatch("value"::equals));
                writer.interrupt();
                assertEquals(
                        "CANCELLED",
                        assertInstanceOf(OutcomeUnknownException.class, failure.get())
                                .code());
            }
        }
    }

    @Test
    void aRenewalLeavesAnEndpointWhoseNameHangs() {
        var endpoints = List.of("http://" + HungDns.HOST, requireNonNull(System.getenv("RHEA_URL")));
        var gateways = new Gateways(Settings.of(builder().endpoints(endpoints)), null);
        Request renewal = Request.forKey(Route.RENEW, key);
        Condition.ifVersion(kv.put(key, "", Expiry.after(LONG))).applyTo(renewal);
        renewal.parameter("ttlMs", LONG.toMillis());
        gateways.call(renewal, Deadline.after(16 * Durations.SECOND));
        gateways.close();
    }

    @Test
    void aTermIsInterruptedWhenItsLeadershipEnds() {
        var loss = assertThrows(
                ClosedException.class,
                () -> kv.lead(key, "ada", LONG, _ -> {
                    kv.close();
                    new CountDownLatch(1).await();
                }));
        assertInstanceOf(InterruptedException.class, loss.getSuppressed()[0]);
        assertFalse(Thread.interrupted());
    }

    @Test
    void aLostLeadershipDoesNotHideAnUnknownOutcome() {
        var unknown = assertThrows(
                OutcomeUnknownException.class,
                () -> kv.lead(key, "ada", LONG, _ -> {
                    kv.close();
                    throw Failure.unavailable("the connection was closed", true).toException();
                }));
        assertInstanceOf(ClosedException.class, unknown.getSuppressed()[0]);
    }

    @Test
    void aCacheListenerSeesWholeTransactionsAndSnapshotsNeverChange() throws InterruptedException {
        var seen = new LinkedBlockingQueue<SortedMap<String, Entry>>();
        try (Cache cache = kv.cache(Range.prefix(prefix), (changed, _) -> seen.add(changed.snapshot()))) {
            var empty = cache.snapshot();
            for (int i = 1; i <= 20; i++) {
                kv.commit(new Txn().put(prefix + "a", "" + i).put(prefix + "b", "" + i));
            }
            List<String> values;
            do {
                values = seen.take().values().stream().map(Entry::text).toList();
                assertEquals(List.of(values.getFirst(), values.getFirst()), values);
            } while (!values.contains("20"));
            assertEquals(Map.of(), empty);
            kv.close();
            assertThrows(ClosedException.class, cache::snapshot);
        }
    }

    @Test
    void equalWatchesEachGetEveryChangeOnceAlsoIfOneFallsBehind() {
        var watches =
                Stream.generate(() -> kv.watch(Range.prefix(prefix))).limit(3).toList();
        var found = watches.stream().map(_ -> new ArrayList<String>()).toList();
        var keys = IntStream.range(0, 14).mapToObj(i -> prefix + i).toList();
        for (String each : keys) {
            kv.put(each, "x".repeat(each.equals(keys.getFirst()) ? 1 : 100_000));
            // The last watch reads the first change, and then nothing until its backlog is full.
            for (int at = 0; at < (found.getLast().isEmpty() ? 3 : 2); at++) {
                found.get(at)
                        .addAll(watches.get(at).next().stream().map(Change::key).toList());
            }
        }
        while (found.getLast().size() < keys.size()) {
            found.getLast()
                    .addAll(watches.getLast().next().stream().map(Change::key).toList());
        }
        assertEquals(List.of(keys, keys, keys), found);
        assertEquals(List.of(), watches.getFirst().poll(Duration.ZERO));
    }

    @Test
    void theInterceptorSeesEachRequestOnceWithItsOutcome() {
        var seen = new ArrayList<String>();
        Interceptor interceptor = call -> failure ->
                seen.add(call.operation() + " " + call.key() + " " + (failure == null ? "ok" : failure.code()));
        try (var client = builder().interceptor(interceptor).build()) {
            client.update(key, _ -> Bytes.EMPTY);
            assertThrows(ConditionFailedException.class, () -> client.delete(key, Condition.ifAbsent()));
            assertEquals(1, client.list(Range.prefix(prefix)).count());
        }
        assertEquals(
                List.of(
                        "get " + key + " ok",
                        "put " + key + " ok",
                        "delete " + key + " CONDITION_FAILED",
                        "list null ok"),
                seen);
    }

    @Test
    void theInterceptorsTraceparentIsSentUnlessItCouldBreakABatch() {
        for (String traceparent : List.of("00-" + "1".repeat(32) + "-" + "2".repeat(16) + "-01", "a b\n")) {
            Interceptor.Span span = new Interceptor.Span() {
                @Override
                public String traceparent() {
                    return traceparent;
                }

                @Override
                public void end(@Nullable RheaException failure) {}
            };
            var gateways = new Gateways(Settings.of(builder()), _ -> span);
            Request request = Request.forKey(Route.PUT, key);
            gateways.call(request, kv.deadline());
            gateways.close();
            assertEquals(
                    traceparent.startsWith("00"),
                    new String(request.line(), UTF_8).contains(" traceparent:" + traceparent));
        }
    }
}
