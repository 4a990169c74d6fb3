package io.rheakv.junit;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import io.rheakv.client.RheaClient;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.testkit.engine.EngineTestKit;
import org.junit.platform.testkit.engine.Events;

/** Needs {@code rhea} on the PATH. */
@Timeout(180)
class EphemeralRheaIT {
    private static final String TEAM = "src/test/resources/team.yaml";

    @EphemeralRhea(value = TEAM, user = "reader", namespace = "billing")
    static class Reader {
        static final List<Path> FOLDERS = new ArrayList<>();
        static final List<ProcessHandle> PROCESSES = new ArrayList<>();

        @BeforeAll
        static void remember(EphemeralCluster cluster) {
            FOLDERS.add(cluster.credentialsDir());
            ProcessHandle.current().children().forEach(PROCESSES::add);
        }

        @Test
        void hasTheDataAndTheGrants(RheaClient rhea) {
            assertThat(rhea.get("billing/config/currency").orElseThrow().text()).isEqualTo("EUR");
            assertThatThrownBy(() -> rhea.put("billing/a", "1")).hasMessageContaining("no grant");
        }

        @Nested
        class Inner {
            @Test
            void sharesTheCluster(EphemeralCluster cluster) {
                assertThat(FOLDERS).containsExactly(cluster.credentialsDir());
            }
        }
    }

    @EphemeralRhea("src/test/resources/misspelled.yaml")
    static class Misspelled {
        @Test
        void neverRuns() {
            throw new AssertionError();
        }
    }

    static final class Abandoner {
        private Abandoner() {}

        public static void main(String[] args) throws InterruptedException {
            IO.println(Clusters.of(Reader.class).credentialsDir());
            Thread.currentThread().join();
        }
    }

    private static Events run(Class<?> test) {
        return EngineTestKit.engine("junit-jupiter")
                .selectors(selectClass(test))
                .execute()
                .allEvents();
    }

    private static List<Throwable> failuresOf(Events events) {
        return events.failed()
                .map(event -> event.getRequiredPayload(TestExecutionResult.class)
                        .getThrowable()
                        .orElseThrow())
                .toList();
    }

    @Test
    void givesAClassOneClusterAndRemovesIt() {
        Events events = run(Reader.class);
        assertThat(failuresOf(events)).isEmpty();
        assertThat(events.succeeded().filter(event -> event.getTestDescriptor().isTest()))
                .hasSize(2);
        assertThat(Reader.FOLDERS.getFirst().resolve("../..").normalize()).doesNotExist();
        assertThat(Reader.PROCESSES).isNotEmpty().noneMatch(ProcessHandle::isAlive);
    }

    @Test
    void refusesToGuessBetweenTwoHeirsOfANestedTest() throws Exception {
        class First extends Reader {}
        class Second extends Reader {}
        try (var _ = Clusters.enter(First.class, First.class)) {
            try (var _ = Clusters.enter(Second.class, Second.class)) {
                assertThatThrownBy(() -> Clusters.ownerOf(Reader.Inner.class))
                        .hasMessageContainingAll("First", "Second");
            }
            assertThat(Clusters.ownerOf(Reader.Inner.class)).contains(First.class);
        }
    }

    @Test
    void failsWithTheProgramsMessage() {
        assertThat(failuresOf(run(Misspelled.class)))
                .singleElement()
                .satisfies(failure -> assertThat(failure).hasMessageContainingAll("misspelled.yaml", "qouta"));
    }

    @Test
    void saysThatTheProgramIsMissing(@TempDir Path empty) {
        assertThatThrownBy(() ->
                        EphemeralCluster.start(List.of(empty.resolve("rhea").toString())))
                .hasMessageContainingAll("No such file", "PATH");
    }

    @Test
    void leavesNothingWhenTheJvmIsKilled() throws Exception {
        Process jvm = new ProcessBuilder(
                        ProcessHandle.current().info().command().orElseThrow(),
                        "-XX:TieredStopAtLevel=1",
                        "-cp",
                        System.getProperty("java.class.path"),
                        Abandoner.class.getName())
                .redirectError(ProcessBuilder.Redirect.DISCARD)
                .start();
        Path credentials;
        List<ProcessHandle> processes;
        try {
            credentials = Path.of(jvm.inputReader().readLine());
            assertThat(credentials).exists();
            processes = jvm.descendants().toList();
        } finally {
            jvm.destroyForcibly();
        }
        assertThat(processes).hasSizeGreaterThan(3);
        for (ProcessHandle process : processes) {
            process.onExit().get();
        }
        assertThat(credentials.resolve("../..").normalize()).doesNotExist();
    }
}
