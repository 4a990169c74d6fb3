package io.rheakv.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * The threads that all clients share, which end when idle. They are platform threads, because virtual threads are not
 * preempted: an application's busy ones could delay a renewal until its lease is lost.
 */
final class Background {
    static final System.Logger LOG = System.getLogger("io.rheakv.client");

    private static final ThreadFactory THREADS = Thread.ofPlatform()
            .name("rhea-", 0)
            .daemon()
            .inheritInheritableThreadLocals(false)
            .factory();
    /** Only an outage with very many leases needs more threads than these, and then gets virtual ones. */
    private static final Executor WORKERS = pool();
    /** For requests outside batches. Any number of them may be waiting for locks, which must not use up the workers. */
    static final Executor SENDERS = pool();

    private static final ScheduledThreadPoolExecutor TIMERS = new ScheduledThreadPoolExecutor(1, THREADS);

    static {
        TIMERS.setRemoveOnCancelPolicy(true);
        TIMERS.setKeepAliveTime(30, TimeUnit.SECONDS);
        TIMERS.allowCoreThreadTimeOut(true);
    }

    private Background() {}

    private static Executor pool() {
        return new ThreadPoolExecutor(
                0, 128, 30, TimeUnit.SECONDS, new SynchronousQueue<>(), THREADS, (task, _) -> startVirtual(task));
    }

    static void run(Runnable task) {
        WORKERS.execute(task);
    }

    static Future<?> runAfter(long nanos, Runnable task) {
        return TIMERS.schedule(() -> run(task), nanos, NANOSECONDS);
    }

    /** For a task that lasts, such as reading a stream. */
    static Thread startVirtual(Runnable task) {
        return Thread.ofVirtual()
                .name("rhea")
                .inheritInheritableThreadLocals(false)
                .start(task);
    }

    /** Calls the application's code, whose exception must not stop the client. */
    static void callBack(Runnable callback) {
        try {
            callback.run();
        } catch (RuntimeException e) {
            LOG.log(Level.ERROR, "A callback of Rhea's client has failed", e);
        }
    }
}
