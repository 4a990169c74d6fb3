package io.rheakv.spring;

import io.rheakv.client.Check;
import io.rheakv.client.ConditionFailedException;
import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import io.rheakv.client.TxnResult;
import java.util.Deque;
import java.util.concurrent.ConcurrentLinkedDeque;

/** The lock under which a ShedLock job runs. The job may pass it to other threads. */
public final class JobLock {
    /** Innermost last. Concurrent, because another thread may release a lock. */
    private static final ThreadLocal<Deque<JobLock>> HELD = ThreadLocal.withInitial(ConcurrentLinkedDeque::new);

    final String name;
    final String key;
    /** The key's value while the job runs. No other run has it, since it includes the token. */
    final String value;

    private final RheaClient client;
    private final long token;
    private final Deque<JobLock> heldByThread = HELD.get();

    JobLock(RheaClient client, String name, String key, long token, String holder) {
        this.client = client;
        this.name = name;
        this.key = key;
        this.token = token;
        value = "held by " + holder + " with token " + token;
    }

    /**
     * Returns the lock of the job that runs on this thread, or of the innermost one.
     *
     * @throws IllegalStateException if there is none, so that a job never writes without its lock
     */
    public static JobLock current() {
        JobLock lock = HELD.get().peekLast();
        if (lock == null) {
            throw new IllegalStateException("this thread runs no job under Rhea's LockProvider: "
                    + "the method needs @SchedulerLock, and the application @EnableSchedulerLock");
        }
        return lock;
    }

    void enter() {
        heldByThread.addLast(this);
    }

    void leave() {
        heldByThread.remove(this);
    }

    /** Returns the fencing token, which is higher than that of every earlier run of this job. */
    public long token() {
        return token;
    }

    /** Returns a check that holds until the job ends, or {@code lockAtMostFor} has passed. */
    public Check check() {
        return Check.hasValue(key, value);
    }

    /**
     * Adds {@link #check()} to the transaction, and commits it.
     *
     * @throws JobLockLostException if the lock is no longer held
     * @throws ConditionFailedException if it is, and another check does not hold
     */
    public TxnResult commit(Txn txn) {
        try {
            return client.commit(txn.check(check()));
        } catch (ConditionFailedException e) {
            // Only the first check that fails is reported, and it may hide this one.
            boolean isHeld =
                    client.get(key).filter(entry -> entry.text().equals(value)).isPresent();
            throw isHeld ? e : new JobLockLostException(name, token, e);
        }
    }
}
