package io.rheakv.spring;

import io.rheakv.client.Check;
import io.rheakv.client.Condition;
import io.rheakv.client.ConditionFailedException;
import io.rheakv.client.Expiry;
import io.rheakv.client.RheaClient;
import io.rheakv.client.RheaException;
import io.rheakv.client.Txn;
import io.rheakv.client.Version;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import net.javacrumbs.shedlock.support.Utils;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/**
 * Keeps each ShedLock lock in the key {@code NAME.shedlock}, and takes its fencing tokens from the sequence of that
 * name. The key's TTL ends the lock, so the clocks of the pods do not matter.
 *
 * <p>The client's own locks do not fit: they renew themselves and end with a release, whereas ShedLock's last for a
 * fixed time, even after their process has exited.
 */
public final class RheaLockProvider implements ExtensibleLockProvider, AutoCloseable {
    private static final Log LOG = LogFactory.getLog(RheaLockProvider.class);
    private static final Duration CLOSE_LIMIT = Duration.ofSeconds(5);

    private final RheaClient client;
    /** The locks that are being taken, held or released. */
    private final InFlight locks = new InFlight();

    public RheaLockProvider(RheaClient client) {
        this.client = client;
    }

    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        if (!locks.tryAdd()) {
            return Optional.empty();
        }
        Optional<SimpleLock> lock = Optional.empty();
        try {
            lock = take(configuration);
            return lock;
        } finally {
            if (lock.isEmpty()) {
                locks.remove();
            }
        }
    }

    /**
     * Grants no more locks, and waits up to 5 s for the release of the others. Spring calls it before it closes the
     * client, which would otherwise leave the lock of a job that starts during a shutdown for {@code lockAtMostFor}.
     */
    @Override
    public void close() {
        locks.closeAndAwait(CLOSE_LIMIT);
    }

    private Optional<SimpleLock> take(LockConfiguration configuration) {
        long began = System.nanoTime();
        try {
            JobLock lock = acquire(configuration.getName(), configuration.getLockAtMostFor());
            if (isTooLate(configuration, began)) {
                abandon(lock.name, lock.key, List.of(lock.value));
                return Optional.empty();
            }
            lock.enter();
            return Optional.of(new Held(lock, configuration, began));
        } catch (ConditionFailedException _) {
            return Optional.empty();
        } catch (RheaException e) {
            throw new LockException("cannot take lock \"" + configuration.getName() + "\": " + e.getMessage(), e);
        }
    }

    /** A retry can return a lock that has expired meanwhile. Most jobs do not check, so they must not start then. */
    private static boolean isTooLate(LockConfiguration configuration, long began) {
        var took = Duration.ofNanos(System.nanoTime() - began);
        boolean isLate = took.compareTo(configuration.getLockAtMostFor().dividedBy(2)) > 0;
        if (isLate) {
            LOG.warn("Giving up lock \"" + configuration.getName() + "\": the cluster took " + took.toMillis()
                    + " ms to answer, which is over half of lockAtMostFor");
        }
        return isLate;
    }

    /** The token is taken between two writes of an unchanged key, so no later holder can have taken a lower one. */
    private JobLock acquire(String name, Duration atMostFor) {
        String key = name + ".shedlock";
        String holder = Utils.getHostname();
        var values = new ArrayList<>(List.of("claimed by " + holder + " as " + UUID.randomUUID()));
        try {
            Version claim = client.put(key, values.getFirst(), Condition.ifAbsent(), Expiry.after(atMostFor));
            var lock = new JobLock(client, name, key, client.sequence(key, 1) + 1, holder);
            values.add(lock.value);
            client.put(key, lock.value, Condition.ifVersion(claim), Expiry.keep());
            return lock;
        } catch (ConditionFailedException e) {
            throw e; // The key is not this run's.
        } catch (RheaException e) {
            abandon(name, key, values);
            throw e;
        }
    }

    /** Deletes the key if it has one of the values that this run may have written. */
    private void abandon(String name, String key, List<String> values) {
        release(name, () -> {
            for (String value : values) {
                try {
                    client.commit(new Txn().check(Check.hasValue(key, value)).delete(key));
                } catch (ConditionFailedException _) {
                    LOG.debug("Key \"" + key + "\" is not " + value);
                }
            }
        });
    }

    /** Works after an interrupt, such as that of a shutdown. It throws nothing, which would hide the job's failure. */
    private static void release(String name, Runnable write) {
        boolean wasInterrupted = Thread.interrupted();
        try {
            write.run();
        } catch (ConditionFailedException _) {
            LOG.warn("Lock \"" + name + "\" ended before its job did: lockAtMostFor may be too short");
        } catch (RheaException e) {
            LOG.warn("Lock \"" + name + "\" is left to expire: " + e.getMessage());
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private final class Held extends AbstractSimpleLock {
        private final JobLock lock;
        /** When {@code lockAtLeastFor} began, as {@link System#nanoTime()}. */
        private final long began;

        Held(JobLock lock, LockConfiguration configuration, long began) {
            super(configuration);
            this.lock = lock;
            this.began = began;
        }

        @Override
        protected void doUnlock() {
            lock.leave();
            Duration left = lockConfiguration.getLockAtLeastFor().minusNanos(System.nanoTime() - began);
            Txn txn = left.toMillis() > 0
                    ? new Txn().put(lock.key, "was " + lock.value, Expiry.after(left))
                    : new Txn().delete(lock.key);
            release(lock.name, () -> client.commit(txn.check(lock.check())));
            locks.remove();
        }

        @Override
        protected Optional<SimpleLock> doExtend(LockConfiguration extended) {
            long now = System.nanoTime();
            var expiry = Expiry.after(extended.getLockAtMostFor());
            try {
                client.commit(new Txn().check(lock.check()).put(lock.key, lock.value, expiry));
                if (!isTooLate(extended, now)) {
                    return Optional.of(new Held(lock, extended, now));
                }
            } catch (ConditionFailedException _) {
                LOG.debug("Lock \"" + lock.name + "\" has ended");
            } catch (RheaException e) {
                throw new LockException("cannot extend lock \"" + lock.name + "\": " + e.getMessage(), e);
            }
            lock.leave(); // ShedLock refuses to unlock after this.
            locks.remove();
            return Optional.empty();
        }
    }
}
