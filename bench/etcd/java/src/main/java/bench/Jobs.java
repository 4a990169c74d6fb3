package bench;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.options.GetOption;
import io.rheakv.client.Entry;
import io.rheakv.client.Range;
import io.rheakv.client.RheaClient;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.IntStream;

/**
 * Usage: {@code Jobs rhea|etcd ENDPOINT,...}. Each line of the input, {@code JOB CALLERS SECONDS}, runs one round and
 * prints its result. All rounds share the JVM, so that they run compiled code.
 */
public final class Jobs {
    private static final int KEYS = 20_000;
    private static final int VALUE_BYTES = 100;
    private static final String PREFIX = "jobs/k/";
    private static final List<String> NAMES =
            IntStream.range(0, KEYS).mapToObj((PREFIX + "%05d")::formatted).toList();

    private interface Step {
        /** Takes a key that no other caller uses. */
        void run(String key) throws Exception;
    }

    private Jobs() {}

    public static void main(String[] args) throws Exception {
        List<String> endpoints = List.of(args[1].split(",", -1));
        Map<String, Step> steps = args[0].equals("rhea") ? ofRhea(endpoints) : ofEtcd(endpoints);
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            String[] words = line.split(" ", -1);
            Step step = requireNonNull(steps.get(words[0]), () -> "the jobs are " + steps.keySet());
            IO.println(round(step, Integer.parseInt(words[1]), Duration.ofSeconds(Long.parseLong(words[2]))));
        }
        System.exit(0); // jetcd's threads are no daemons
    }

    private static Map<String, Step> ofRhea(List<String> endpoints) {
        RheaClient kv = RheaClient.builder().endpoints(endpoints).build();
        return Map.of(
                "put", key -> kv.put(key, randomValue()),
                "get", key -> expect(kv.get(key).orElseThrow().value().size(), VALUE_BYTES),
                "list",
                        _ -> expect(
                                kv.list(Range.prefix(PREFIX))
                                        .map(Entry::value)
                                        .toList()
                                        .size(),
                                KEYS));
    }

    private static Map<String, Step> ofEtcd(List<String> endpoints) {
        KV kv = Client.builder()
                .endpoints(
                        endpoints.stream().map(address -> "http://" + address).toArray(String[]::new))
                .maxInboundMessageSize(Integer.MAX_VALUE)
                .build()
                .getKVClient();
        GetOption prefix = GetOption.builder().isPrefix(true).build();
        return Map.of(
                "put",
                        key -> kv.put(bytesOf(key), ByteSequence.from(randomValue()))
                                .get(),
                "get",
                        key -> expect(
                                kv.get(bytesOf(key))
                                        .get()
                                        .getKvs()
                                        .getFirst()
                                        .getValue()
                                        .size(),
                                VALUE_BYTES),
                "list",
                        _ -> {
                            var entries = kv.get(bytesOf(PREFIX), prefix).get().getKvs();
                            expect(
                                    entries.stream()
                                            .map(entry -> entry.getValue())
                                            .toList()
                                            .size(),
                                    KEYS);
                        });
    }

    private static ByteSequence bytesOf(String key) {
        return ByteSequence.from(key, UTF_8);
    }

    private static byte[] randomValue() {
        var value = new byte[VALUE_BYTES];
        ThreadLocalRandom.current().nextBytes(value);
        return value;
    }

    private static void expect(int found, int wanted) {
        if (found != wanted) {
            throw new IllegalStateException("found " + found + " instead of " + wanted);
        }
    }

    private static String round(Step step, int callers, Duration length) throws Exception {
        var compiler = ManagementFactory.getCompilationMXBean();
        long compilingMs = -compiler.getTotalCompilationTime();
        long cpuNanos = -cpuNanos();
        long began = System.nanoTime();
        long steps = 0;
        try (var threads = Executors.newVirtualThreadPerTaskExecutor()) {
            List<Future<Long>> counts = IntStream.range(0, callers)
                    .mapToObj(caller -> threads.submit(() -> call(step, caller, callers, began + length.toNanos())))
                    .toList();
            for (Future<Long> count : counts) {
                steps += count.get();
            }
        }
        double perSec = steps * 1e9 / (double) (System.nanoTime() - began);
        double cpuUs = (double) (cpuNanos + cpuNanos()) / 1e3 / (double) steps;
        compilingMs += compiler.getTotalCompilationTime();
        return "{\"perSec\":%s,\"cpuUsPerStep\":%s,\"compilingMs\":%s}".formatted(perSec, cpuUs, compilingMs);
    }

    private static long call(Step step, int caller, int callers, long endNanos) throws Exception {
        long steps = 0;
        for (; System.nanoTime() - endNanos < 0; steps++) {
            step.run(NAMES.get(ThreadLocalRandom.current().nextInt(KEYS / callers) * callers + caller));
        }
        return steps;
    }

    private static long cpuNanos() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }
}
