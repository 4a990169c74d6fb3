package io.rheakv.spring;

import static java.time.Duration.ZERO;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.rheakv.client.Check;
import io.rheakv.client.ConditionFailedException;
import io.rheakv.client.Interceptor;
import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import io.rheakv.junit.EphemeralCluster;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.Test;

abstract class LockCases {
    private static final Duration HOUR = Duration.ofHours(1);

    private final String name = "billing/" + UUID.randomUUID();

    /** The pod's clock is years behind. */
    private LockConfiguration lasting(Duration atMost, Duration atLeast) {
        return new LockConfiguration(Instant.EPOCH, name, atMost, atLeast);
    }

    private void run(RheaClient rhea, Duration atMost, Duration atLeast, Runnable job) {
        new DefaultLockingTaskExecutor(new RheaLockProvider(rhea)).executeWithLock(job, lasting(atMost, atLeast));
    }

    private long minutesLeft(RheaClient rhea) {
        return rhea.get(name + ".shedlock").orElseThrow().ttl().plusSeconds(30).toMinutes();
    }

    @Test
    void runsOneJobAtATimeWithRisingTokens(RheaClient rhea) throws Exception {
        List<Long> tokens = new CopyOnWriteArrayList<>();
        var running = new AtomicInteger();
        Callable<Boolean> pod = () -> {
            while (tokens.size() < 20) {
                run(rhea, HOUR, ZERO, () -> {
                    int others = running.getAndIncrement();
                    tokens.add(others == 0 ? JobLock.current().token() : -1);
                    JobLock.current().commit(new Txn().put(name, "written"));
                    running.decrementAndGet();
                });
            }
            return true;
        };
        try (var pods = Executors.newVirtualThreadPerTaskExecutor()) {
            for (var ended : pods.invokeAll(Stream.generate(() -> pod).limit(4).toList())) {
                ended.get();
            }
        }
        assertThat(tokens).isSorted().doesNotHaveDuplicates().allMatch(token -> token > 0);
    }

    @Test
    void fencesAJobThatOutlastsLockAtMostFor(RheaClient rhea) {
        var provider = new RheaLockProvider(rhea);
        SimpleLock slow = await().pollInSameThread()
                .until(() -> provider.lock(lasting(Duration.ofMillis(500), ZERO)), Optional::isPresent)
                .orElseThrow();
        JobLock deposed = JobLock.current();
        SimpleLock next = await().pollInSameThread()
                .until(() -> provider.lock(lasting(HOUR, ZERO)), Optional::isPresent)
                .orElseThrow();
        assertThat(JobLock.current().token()).isGreaterThan(deposed.token());

        assertThatThrownBy(() -> deposed.commit(new Txn().put(name, "late"))).isInstanceOf(JobLockLostException.class);
        assertThatThrownBy(() -> rhea.commit(new Txn().check(deposed.check()).put(name, "late")))
                .isInstanceOf(ConditionFailedException.class);
        assertThatThrownBy(() -> JobLock.current().commit(new Txn().check(Check.hasValue(name, "other"))))
                .isInstanceOf(ConditionFailedException.class);
        assertThat(rhea.get(name)).isEmpty();

        slow.unlock();
        assertThat(provider.lock(lasting(HOUR, ZERO))).isEmpty();
        next.unlock();
        assertThatThrownBy(JobLock::current).hasMessageContaining("@SchedulerLock");
    }

    @Test
    void keepsTheLockForLockAtLeastForButFencesItsJob(RheaClient rhea) {
        List<JobLock> runs = new CopyOnWriteArrayList<>();
        for (int attempt = 0; attempt < 2; attempt++) {
            run(rhea, HOUR, Duration.ofMinutes(10), () -> runs.add(JobLock.current()));
        }
        assertThat(runs).hasSize(1);
        assertThat(minutesLeft(rhea)).isEqualTo(10);
        assertThatThrownBy(() -> runs.getFirst().commit(new Txn().put(name, "late")))
                .isInstanceOf(JobLockLostException.class);
    }

    @Test
    void extendsALockAndKeepsItsCheck(RheaClient rhea) {
        run(rhea, Duration.ofMinutes(5), ZERO, () -> {
            JobLock lock = JobLock.current();
            assertThat(minutesLeft(rhea)).isEqualTo(5);
            LockExtender.extendActiveLock(HOUR, Duration.ofMinutes(20));
            assertThat(minutesLeft(rhea)).isEqualTo(60);
            lock.commit(new Txn().put(name, "written"));
        });
        assertThat(minutesLeft(rhea)).isEqualTo(20);
    }

    @Test
    void doesNotExtendALockThatWasBroken(RheaClient rhea) {
        SimpleLock lock = new RheaLockProvider(rhea).lock(lasting(HOUR, ZERO)).orElseThrow();
        rhea.delete(name + ".shedlock");
        assertThat(lock.extend(HOUR, ZERO)).isEmpty();
        assertThat(rhea.get(name + ".shedlock")).isEmpty();
    }

    @Test
    void releasesTheLockOfAnInterruptedJob(RheaClient rhea) {
        run(rhea, HOUR, ZERO, () -> Thread.currentThread().interrupt());
        assertThat(Thread.interrupted()).isTrue();
        assertThat(rhea.get(name + ".shedlock")).isEmpty();
    }

    @Test
    void startsNoJobWhoseLockExpiredOnItsWay(EphemeralCluster cluster) {
        var puts = new AtomicInteger();
        Interceptor delaysTheGrant = call -> _ -> {
            if (call.operation().equals("put") && puts.incrementAndGet() == 2) {
                await().until(() -> cluster.client().get(name + ".shedlock").isEmpty());
            }
        };
        try (RheaClient slow = builder(cluster).interceptor(delaysTheGrant).build()) {
            assertThat(slow.get(name)).isEmpty();
            assertThat(new RheaLockProvider(slow).lock(lasting(Duration.ofSeconds(2), ZERO)))
                    .isEmpty();
        }
    }

    @Test
    void leavesNoClaimWhoseOutcomeWasUnknown(EphemeralCluster cluster) throws Exception {
        try (var relay = new Relay(cluster.endpoint());
                RheaClient pod = builder(cluster).endpoints(relay.url()).build()) {
            relay.setUp(true);
            assertThat(pod.get(name)).isEmpty();
            relay.loseResponses();
            var attempt = new FutureTask<>(() -> new RheaLockProvider(pod).lock(lasting(HOUR, ZERO)));
            Thread thread = Thread.ofPlatform().start(attempt);
            await().until(() -> cluster.client().get(name + ".shedlock").isPresent());
            thread.interrupt();
            relay.setUp(true);
            assertThatThrownBy(attempt::get).hasCauseInstanceOf(LockException.class);
        }
        assertThat(cluster.client().get(name + ".shedlock")).isEmpty();
    }

    @Test
    void releasesItsLocksBeforeItClosesAndGrantsNoMore(EphemeralCluster cluster) {
        RheaClient pod = builder(cluster).build();
        var provider = new RheaLockProvider(pod);
        SimpleLock lock = provider.lock(lasting(HOUR, ZERO)).orElseThrow();
        Thread shutdown = Thread.ofPlatform().start(() -> {
            provider.close();
            pod.close();
        });
        await().until(() -> shutdown.getState() == Thread.State.TIMED_WAITING);
        lock.unlock();
        assertThat(provider.lock(lasting(HOUR, ZERO))).isEmpty();
        await().until(() -> !shutdown.isAlive());
        assertThat(cluster.client().get(name + ".shedlock")).isEmpty();
    }

    private static RheaClient.Builder builder(EphemeralCluster cluster) {
        return RheaClient.builder().environment(cluster.variables());
    }

    @Test
    void refusesANameOutsideTheGrants(RheaClient rhea) {
        assertThatThrownBy(
                        () -> new RheaLockProvider(rhea).lock(new LockConfiguration(Instant.EPOCH, "job", HOUR, ZERO)))
                .isInstanceOf(LockException.class)
                .hasMessageContainingAll("\"job\"", "billing/");
    }
}
