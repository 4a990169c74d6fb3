package io.rheakv.spring;

import io.rheakv.client.Cache;
import io.rheakv.client.CacheListener;
import io.rheakv.client.Range;
import io.rheakv.client.RheaClient;
import io.rheakv.client.RheaException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SortedSet;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;

/**
 * Follows the imported prefixes on one thread, and outlasts any failure. It starts after all singletons exist, so they
 * are bound from the same configuration.
 */
final class ImportFollower implements SmartLifecycle, CacheListener {
    private static final Log LOG = LogFactory.getLog(ImportFollower.class);
    private static final Duration RETRY_PAUSE = Duration.ofSeconds(2);

    private final RheaClient client;
    private final LiveConfiguration configuration;
    private final ConfigurableApplicationContext context;
    private final List<Import> imports;
    private final List<Cache> caches = new CopyOnWriteArrayList<>();
    private final Semaphore news = new Semaphore(0);

    private volatile @Nullable Thread thread;
    /** Why there are no caches. */
    private volatile @Nullable String failure;
    /** Why a cache was last reported as stale. */
    private volatile String outage = "the keys are being listed again";
    /** Why the latest configuration is not in force. */
    private volatile @Nullable String rejection;

    ImportFollower(RheaClient client, LiveConfiguration configuration, ConfigurableApplicationContext context) {
        this.client = client;
        this.configuration = configuration;
        this.context = context;
        imports = ImportSource.importsOf(context.getEnvironment());
        if (ImportSource.hasUnread(context.getEnvironment())) {
            failure = "the keys have not been read yet";
        }
    }

    List<Import> imports() {
        return imports;
    }

    /** Says why the application may not have the configuration that the cluster has. */
    Optional<String> whyStale() {
        return Optional.ofNullable(failure)
                .or(() -> caches.stream().anyMatch(Cache::isStale) ? Optional.of(outage) : Optional.empty())
                .or(() -> Optional.ofNullable(rejection));
    }

    @Override
    public void start() {
        if (!imports.isEmpty()) {
            thread = Thread.ofPlatform().daemon().name("rhea-configuration").start(this::run);
        }
    }

    @Override
    public void stop() {
        Optional.ofNullable(thread).ifPresent(Thread::interrupt);
        thread = null;
    }

    @Override
    public boolean isRunning() {
        return thread != null;
    }

    /** A context that a test has paused would run two threads for a moment after its restart. */
    @Override
    public boolean isPauseable() {
        return false;
    }

    private void run() {
        try {
            while (true) {
                try {
                    follow();
                } catch (RuntimeException | Error e) { // a listener's Error must not leave health UP
                    if (failure == null && !Thread.currentThread().isInterrupted()) {
                        LOG.warn("Cannot follow " + imports + ", and keeps trying", e);
                    }
                    failure = e.toString();
                } finally {
                    caches.forEach(Cache::close);
                    caches.clear();
                }
                Thread.sleep(RETRY_PAUSE);
            }
        } catch (InterruptedException _) {
            LOG.debug("Stopped following " + imports);
        }
    }

    private void follow() throws InterruptedException {
        imports.forEach(each -> caches.add(client.cache(Range.prefix(each.prefix), this)));
        while (true) {
            news.drainPermits();
            Set<String> changed = refresh();
            failure = null;
            if (!changed.isEmpty()) {
                announce(changed);
            }
            news.acquire();
        }
    }

    private Set<String> refresh() {
        try {
            Set<String> changed = configuration.apply(read());
            rejection = null;
            return changed;
        } catch (InvalidConfigurationException e) {
            String reason = "a change was rejected: " + e.getMessage();
            if (!reason.equals(rejection)) {
                LOG.error("Keeping the last valid configuration, because " + reason);
            }
            rejection = reason;
            return Set.of();
        }
    }

    /** Separate caches get the parts of a transaction at different times, so several only say when to read. */
    private List<ImportSource> read() {
        // Taking the snapshot of a cache that has ended throws its failure.
        var snapshots = caches.stream().map(Cache::snapshot).toList();
        return snapshots.size() == 1
                ? List.of(
                        ImportSource.of(imports.getFirst(), snapshots.getFirst().values()))
                : ImportSource.read(client, imports);
    }

    private void announce(Set<String> changed) {
        LOG.info("Changed properties: " + changed);
        try {
            context.publishEvent(new ConfigurationChangedEvent(changed));
        } catch (RuntimeException e) {
            LOG.error("A listener for ConfigurationChangedEvent has failed", e);
        }
    }

    @Override
    public void onChange(Cache cache, SortedSet<String> keys) {
        news.release();
    }

    @Override
    public void onFailure(RheaException cause) {
        news.release();
    }

    @Override
    public void onStale(RheaException cause) {
        outage = String.valueOf(cause.getMessage());
        LOG.warn("The configuration is stale: " + outage);
    }

    @Override
    public void onRecovered() {
        LOG.info("The configuration follows the cluster again");
    }
}
