package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CopyOnWriteArrayList;
import org.jspecify.annotations.Nullable;

/**
 * A range in memory that follows the cluster. It is safe for concurrent use, and its entries have no TTL. Through an
 * outage or a change of credentials it serves what it last knew, and {@link #isStale()} says so.
 */
public final class Cache implements AutoCloseable {
    /** Keeps a cache that cannot catch up from listing without a break. */
    private static final long RELIST_PAUSE = 250 * Durations.MILLISECOND;

    private final RheaClient client;
    private final Gateways gateways;
    private final Range range;
    private final Outage outage = new Outage();
    private final List<CacheListener> listeners = new CopyOnWriteArrayList<>();
    private final Runnable closer = this::close;
    private final Thread follower;
    private volatile boolean isListing;
    private volatile @Nullable Failure failure;
    /** The monitor guards this. */
    private final NavigableMap<String, Entry> entries = new TreeMap<>(Keys.ORDER);
    /** A copy of the entries, which is made when it is first asked for. */
    private volatile @Nullable SortedMap<String, Entry> snapshot;

    Cache(RheaClient client, Gateways gateways, Range range, Page contents) {
        this.client = client;
        this.gateways = gateways;
        this.range = range;
        replace(contents.entries());
        String position = contents.json().text("position");
        follower = Thread.ofVirtual().name("rhea-cache").unstarted(() -> run(position));
    }

    void start() {
        gateways.closers.add(closer);
        follower.start();
    }

    /**
     * Reads a key of the cache's range.
     *
     * @throws RheaException once the cache has ended, as {@link #failure()}
     */
    public Optional<Entry> get(String key) {
        if (!range.contains(key)) {
            throw Failure.invalid("key \"" + key + "\" is outside the cache's " + range);
        }
        synchronized (this) {
            requireOpen();
            return Optional.ofNullable(entries.get(key));
        }
    }

    /**
     * Returns all entries of one instant, by their keys. The map never changes, and never has half a transaction. The
     * first call after an update copies the entries, and further ones return the same map.
     *
     * @throws RheaException once the cache has ended, as {@link #failure()}
     */
    public SortedMap<String, Entry> snapshot() {
        SortedMap<String, Entry> copy = snapshot;
        return copy != null ? copy : copyEntries();
    }

    private synchronized SortedMap<String, Entry> copyEntries() {
        requireOpen();
        SortedMap<String, Entry> copy = snapshot;
        if (copy == null) {
            copy = Collections.unmodifiableSortedMap(new TreeMap<>(entries));
            snapshot = copy;
        }
        return copy;
    }

    private void requireOpen() {
        Failure ended = failure;
        if (ended != null) {
            throw ended.toException();
        }
    }

    /** True during a reported outage, while the keys are listed again, and once the cache has ended. */
    public boolean isStale() {
        return outage.isStale() || isListing || failure != null;
    }

    /** Says why the cache has ended. It is a {@link ClosedException} after the cache or its client was closed. */
    public Optional<RheaException> failure() {
        return Optional.ofNullable(failure).map(Failure::toException);
    }

    /** The listener is told of later updates. To miss none, add it first, and then read the cache. */
    public void addListener(CacheListener listener) {
        listeners.add(requireNonNull(listener, "listener"));
        outage.listeners.add(listener);
    }

    /** Ends the cache and frees its entries. */
    @Override
    public void close() {
        end(new Failure("CLOSED", "the cache is closed"));
        follower.interrupt();
    }

    /** Returns false if the cache had ended before. */
    private synchronized boolean end(Failure reason) {
        gateways.closers.remove(closer);
        if (failure != null) {
            return false;
        }
        failure = reason;
        snapshot = null;
        entries.clear();
        return true;
    }

    private void run(String first) {
        try {
            for (String position = first; ; position = listAgain()) {
                follow(position);
            }
        } catch (RheaException e) {
            fail(e);
        } catch (RuntimeException | Error e) { // such as a listener's, which must not leave the cache looking current
            var reason = new Failure("INTERNAL", e.toString());
            reason.cause = e;
            fail(reason.toException());
        }
    }

    private void fail(RheaException cause) {
        outage.end(false);
        if (end(cause.failure) && !gateways.isClosed()) {
            Background.LOG.log(Level.ERROR, "A cache has stopped: " + cause.getMessage());
            listeners.forEach(listener -> Background.callBack(() -> listener.onFailure(cause)));
        }
    }

    /** Returns when the keys must be listed again. */
    private void follow(String position) {
        try (Watch watch = client.watchAfter(range.request(Route.WATCH), outage, position)) {
            while (failure == null) {
                report(apply(watch.next()));
            }
            requireOpen();
        } catch (RheaException e) {
            // INVALID_ARGUMENT: the position is ahead of its region, which a forced recovery has taken back.
            if (!(e instanceof CompactedException) && !e.code().equals("INVALID_ARGUMENT")) {
                throw e;
            }
        }
    }

    /** Outlasts any outage, and returns the position of the list. Each page has the client's timeout. */
    private String listAgain() {
        isListing = true;
        while (true) {
            gateways.sleep(RELIST_PAUSE, Deadline.never());
            try {
                Page contents = new Pages(gateways, listRequest(range), client::deadline).readAll();
                SortedSet<String> changed = replace(contents.entries());
                isListing = false;
                report(changed);
                return contents.json().text("position");
            } catch (RheaException e) {
                if (!e.failure.isTemporary
                        && !(e instanceof CompactedException)
                        && !gateways.login.mayRecover(e.failure)) {
                    throw e;
                }
                outage.interrupt(e.failure, e instanceof UnavailableException);
            }
        }
    }

    static Request listRequest(Range range) {
        Request request = range.request(Route.LIST);
        request.query.put("forWatch", "true");
        return request;
    }

    private void report(SortedSet<String> changed) {
        if (!changed.isEmpty()) {
            SortedSet<String> keys = Collections.unmodifiableSortedSet(changed);
            listeners.forEach(listener -> Background.callBack(() -> listener.onChange(this, keys)));
        }
    }

    private synchronized SortedSet<String> apply(List<Change> changes) {
        requireOpen();
        var changed = new TreeSet<>(Keys.ORDER);
        snapshot = null;
        for (Change change : changes) {
            if (change instanceof Change.Put put) {
                entries.put(put.key(), new Entry(put.key(), put.value(), put.version(), Duration.ZERO));
                changed.add(put.key());
            } else if (entries.remove(change.key()) != null) {
                changed.add(change.key());
            }
        }
        return changed;
    }

    private synchronized SortedSet<String> replace(List<Entry> listed) {
        requireOpen();
        var changed = new TreeSet<>(entries.navigableKeySet());
        var old = new HashMap<>(entries);
        snapshot = null;
        entries.clear();
        for (Entry each : listed) {
            var entry = new Entry(each.key(), each.value(), each.version(), Duration.ZERO);
            entries.put(entry.key(), entry);
            if (entry.equals(old.get(entry.key()))) {
                changed.remove(entry.key());
            } else {
                changed.add(entry.key());
            }
        }
        return changed;
    }
}
