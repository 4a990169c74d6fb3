package io.rheakv.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationHandler;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.SenderContext;
import io.rheakv.client.Interceptor;
import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import io.rheakv.junit.EphemeralCluster;
import jakarta.validation.constraints.PositiveOrZero;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;
import org.springframework.core.convert.converter.Converter;
import org.springframework.validation.annotation.Validated;

@ExtendWith(OutputCaptureExtension.class)
abstract class ConfigurationCases {
    private static final String SECRET = "hunter2";

    record Tag(String upperCase) {}

    @Validated
    @ConfigurationProperties(prefix = "plan", ignoreUnknownFields = false)
    record Plan(
            @DefaultValue("0") @PositiveOrZero int net,
            @DefaultValue("0") int gross,
            @Nullable String note,
            @Nullable Tag tag) {
        Plan {
            if (SECRET.equals(note)) {
                throw new IllegalArgumentException(note);
            }
        }
    }

    @ConfigurationProperties("pool")
    record Pool(int size, boolean fair) {}

    @ImportAutoConfiguration(RheaAutoConfiguration.class)
    @EnableConfigurationProperties(Pool.class)
    static class App {
        final Live<Plan> plan;
        final List<Plan> seen = new CopyOnWriteArrayList<>();
        final List<Set<String>> changes = new CopyOnWriteArrayList<>();

        App(Live<Plan> plan) {
            this.plan = plan;
        }

        @EventListener
        void changed(ConfigurationChangedEvent event) {
            seen.add(plan.get());
            changes.add(event.properties());
            if (changes.size() == 1) {
                throw new IllegalStateException("a listener's bug, which must not stop later changes");
            }
        }

        @Bean
        @ConfigurationPropertiesBinding
        static Converter<String, Tag> tags() {
            return text -> new Tag(text.toUpperCase(Locale.ROOT));
        }

        @Bean
        static ObservationRegistry observations() {
            return ObservationRegistry.create();
        }
    }

    private final String prefix = "billing/" + UUID.randomUUID() + "/";
    private final String imported = "spring.config.import=rhea:" + prefix;

    @SuppressWarnings("NullAway.Init")
    private EphemeralCluster cluster;

    @BeforeEach
    void connect(EphemeralCluster running) {
        cluster = running;
    }

    private ConfigurableApplicationContext start(String... settings) {
        return new SpringApplicationBuilder(App.class)
                .bannerMode(Banner.Mode.OFF)
                .logStartupInfo(false)
                .properties("rhea.client.credentials-dir=" + cluster.credentialsDir())
                .properties(settings)
                .run();
    }

    /** Commits keys and values in one transaction. */
    private void set(String... pairs) {
        var txn = new Txn();
        for (int at = 0; at < pairs.length; at += 2) {
            txn.put(prefix + pairs[at], pairs[at + 1]);
        }
        cluster.client().commit(txn);
    }

    private static Health healthOf(ConfigurableApplicationContext context) {
        return Objects.requireNonNull(
                context.getBean("rheaHealthIndicator", HealthIndicator.class).health());
    }

    private static void awaitHealth(ConfigurableApplicationContext context, String status, String detail) {
        await().untilAsserted(() ->
                assertThat(healthOf(context).toString()).startsWith(status).contains(detail));
    }

    private void assertWholeChanges(String net, String gross, String... settings) {
        set(net, "0", gross, "0");
        try (var context = start(settings)) {
            App app = context.getBean(App.class);
            IntStream.rangeClosed(1, 120).parallel().forEach(n -> set(net, "" + n, gross, "" + 2 * n));
            set(net, "500", gross, "1000");
            await().until(() ->
                    app.changes.size() == app.seen.size() && app.seen.contains(new Plan(500, 1000, null, null)));
            assertThat(app.seen).allMatch(plan -> plan.gross() == 2 * plan.net());
            assertThat(app.changes).containsOnly(Set.of("plan.net", "plan.gross"));
            assertThat(context.getEnvironment().getProperty("plan.net")).isEqualTo("500");
        }
    }

    @Test
    void showsOnlyWholeTransactions() {
        assertWholeChanges("plan/net", "plan.gross", imported);
    }

    @Test
    void showsOnlyWholeTransactionsAcrossImportsToAUserWhoCannotWrite() {
        assertWholeChanges(
                "a/plan.net",
                "b/plan.gross",
                imported + "a/,rhea:" + prefix + "b/",
                "rhea.client.credentials-dir=" + cluster.credentialsDir().resolveSibling("reader.billing"));
    }

    /** Reads the imports a/ and b/, while these keys are written before each request. */
    private List<String> readWhileWriting(String... pairs) {
        Interceptor writer = _ -> {
            set(pairs);
            return _ -> {};
        };
        var imports = List.of(new Import(prefix + "a/", true), new Import(prefix + "b/", true));
        try (var client = RheaClient.builder()
                .credentialsDir(cluster.credentialsDir())
                .interceptor(writer)
                .build()) {
            return ImportSource.read(client, imports).stream()
                    .map(source -> source.getSource().toString())
                    .toList();
        }
    }

    @Test
    void readsBesideOneImportThatKeepsChangingAndNamesSeveral() {
        set("a/x", "1", "b/y", "2");
        assertThat(readWhileWriting("a/x", "3")).containsExactly("{x=3}", "{y=2}");
        assertThat(readWhileWriting("b/y", "4")).containsExactly("{x=3}", "{y=4}");
        assertThatThrownBy(() -> readWhileWriting("a/x", "5", "b/y", "6")).hasMessageContaining("change too often");
    }

    @Test
    void bindsAsSpringBootDoes() {
        set("a/plan.net", "1", "a/plan.gross", "${plan.net}0", "a/plan.tag", "\uFEFFnew\r\n");
        set("b/plan.net", "2", "b/plan.note", "two\n\\${lines:x}\n");
        try (var context = start(imported + "a/,rhea:" + prefix + "b/")) {
            Live<Plan> plan = context.getBean(App.class).plan;
            assertThat(plan.get()).isEqualTo(new Plan(2, 20, "two\n${lines:x}\n", new Tag("NEW")));
            cluster.client().delete(prefix + "b/plan.net");
            await().untilAsserted(() ->
                    assertThat(plan.get()).isEqualTo(new Plan(1, 10, "two\n${lines:x}\n", new Tag("NEW"))));
        }
    }

    @Test
    void keepsTheLastValidConfiguration(RheaClient rhea, CapturedOutput output) {
        set("plan.net", "1", "plan.gross", "2");
        try (var context = start(imported)) {
            Live<Plan> plan = context.getBean(App.class).plan;
            var reasons = Map.of(
                    List.of("plan.net", SECRET), "plan.net is not a valid int",
                    List.of("plan.net", "-424242"), "plan.net violates the constraint PositiveOrZero",
                    List.of("plan.note", SECRET), "its constructor threw java.lang.IllegalArgumentException",
                    List.of("plan.nett", SECRET), "plan.nett is not a known property",
                    List.of("plan.note", SECRET + "${plan.note}"), "plan.note is not a valid",
                    List.of("plan/gross", SECRET), "two keys for the property plan.gross",
                    List.of("spring.profiles.active", SECRET), "would have no effect");
            reasons.forEach((change, reason) -> {
                set("plan.gross", "3", change.getFirst(), change.getLast());
                awaitHealth(context, "STALE", reason);
                assertThat(plan.get()).isEqualTo(new Plan(1, 2, null, null));
                assertThat(context.getEnvironment().getProperty("plan.gross")).isEqualTo("2");
                rhea.commit(new Txn()
                        .delete(prefix + change.getFirst())
                        .put(prefix + "plan.net", "1")
                        .put(prefix + "plan.gross", "2"));
                awaitHealth(context, "UP", prefix);
            });
            rhea.put(prefix + "plan.note", new byte[] {-1});
            awaitHealth(context, "STALE", "plan.note is not UTF-8");
            rhea.deletePrefix(prefix);
            awaitHealth(context, "STALE", "has no keys");
            set("plan.net", "5");
            await().until(() -> plan.get().net() == 5);
        }
        assertThat(output).contains("Keeping the last valid").doesNotContain(SECRET, "-424242");
    }

    @Test
    void bindsNoZeroForAMissingNumber(RheaClient rhea) {
        set("plan.net", "1");
        try (var context = start(imported)) {
            var configuration = context.getBean(LiveConfiguration.class);
            assertThatThrownBy(() -> configuration.live(Pool.class)).hasMessageContaining("pool.size is not set");
            set("pool.size", "3");
            await().until(() -> context.getEnvironment().containsProperty("pool.size"));
            Live<Pool> pool = configuration.live(Pool.class);
            rhea.delete(prefix + "pool.size");
            awaitHealth(context, "STALE", "pool.size is not set");
            assertThat(pool.get()).isEqualTo(new Pool(3, false));
        }
    }

    @Test
    void startsAnOptionalImportInAnOutageAndCatchesUp() throws Exception {
        set("plan.net", "1");
        try (var relay = new Relay(cluster.endpoint())) {
            String endpoints = "rhea.client.endpoints=" + relay.url();
            assertThatThrownBy(() -> start(imported, endpoints, "rhea.client.timeout=100ms"))
                    .hasMessageContaining("Cannot read [rhea:" + prefix);
            try (var context =
                    start("spring.config.import=optional:rhea:" + prefix, endpoints, "rhea.client.timeout=2s")) {
                Live<Plan> plan = context.getBean(App.class).plan;
                assertThat(healthOf(context).getStatus().getCode()).isEqualTo("STALE");
                relay.setUp(true);
                awaitHealth(context, "UP", prefix);
                assertThat(plan.get().net()).isEqualTo(1);

                relay.setUp(false);
                set("plan.net", "2");
                awaitHealth(context, "STALE", "reason");
                assertThat(plan.get().net()).isEqualTo(1);
                relay.setUp(true);
                await().until(() -> plan.get().net() == 2);
                awaitHealth(context, "UP", prefix);
            }
        }
    }

    @Test
    void isStaleAfterAListenersError() {
        set("plan.net", "0");
        try (var context = start(imported)) {
            context.addApplicationListener(ApplicationListener.forPayload(_ -> {
                throw new NoClassDefFoundError("Missing");
            }));
            var net = new AtomicInteger();
            await().untilAsserted(() -> {
                String health = healthOf(context).toString();
                set("plan.net", "" + net.incrementAndGet());
                assertThat(health).startsWith("STALE").contains("NoClassDefFoundError");
            });
        }
    }

    @Test
    void refusesToStartWithTheCause(CapturedOutput output) {
        set("live/plan.net", SECRET, "plain/pool.size", SECRET);
        var causes = Map.of(
                imported + "none/",
                "none/ has no keys",
                imported + "live",
                "is not one prefix that ends with a slash",
                imported + "live/",
                "plan.net is not a valid int",
                imported + "plain/",
                "pool.size is not a valid int",
                "spring.config.import=optional:rhea:shipping/",
                "no grant",
                "rhea.endpoints=https://127.0.0.1",
                "rhea.endpoints",
                "rhea.client.endpoints=gateway",
                "\"gateway\" is not a URL");
        causes.forEach((setting, cause) -> {
            int before = output.length();
            assertThatThrownBy(() -> start(setting));
            assertThat(output.toString().substring(before)).contains(cause);
        });
        assertThat(output).doesNotContain(SECRET);
    }

    @Test
    void needsNoClusterWhenDisabled() {
        try (var context = start(imported, "rhea.enabled=false", "rhea.client.credentials-dir=absent", "plan.net=7")) {
            assertThat(context.getBean(App.class).plan.get().net()).isEqualTo(7);
            assertThat(context.getBeansOfType(RheaClient.class)).isEmpty();
        }
    }

    @Test
    void observesCalls() {
        try (var context = start()) {
            var observed = new ArrayList<String>();
            var registry = context.getBean(ObservationRegistry.class);
            registry.observationConfig().observationHandler(new ObservationHandler<SenderContext<Object>>() {
                @Override
                public boolean supportsContext(Observation.Context any) {
                    return any instanceof SenderContext;
                }

                @Override
                public void onStart(SenderContext<Object> sender) {
                    sender.getSetter().set(sender.getCarrier(), "traceparent", "00-trace-span-01");
                }

                @Override
                public void onStop(SenderContext<Object> sender) {
                    observed.add(sender.getName() + sender.getAllKeyValues() + (sender.getError() != null));
                }
            });
            var rhea = context.getBean(RheaClient.class);
            rhea.put(prefix + "a", SECRET);
            assertThatThrownBy(() -> rhea.get("shipping/a"));
            assertThat(observed)
                    .containsExactly(
                            "rhea.client.requests[keyValue(code=OK),keyValue(operation=put)]false",
                            "rhea.client.requests[keyValue(code=PERMISSION_DENIED),keyValue(operation=get)]true");
            var span = new ObservationInterceptor(registry).begin(new Interceptor.Call("get", null));
            assertThat(span.traceparent()).isEqualTo("00-trace-span-01");
        }
    }
}
