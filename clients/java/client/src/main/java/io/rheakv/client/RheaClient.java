package io.rheakv.client;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.jspecify.annotations.Nullable;

/**
 * A client for Rhea's native keys. It is safe for concurrent use. Share one, because it sends concurrent calls together.
 *
 * <p>A call blocks, and is retried through any of the gateways until its timeout. A write is applied at most once
 * however often it is sent. If it fails with anything but an {@link OutcomeUnknownException}, it was not applied.
 *
 * <p>An interrupt ends a call, and the thread keeps its interrupt status. The call throws a {@link CancelledException},
 * or an {@link OutcomeUnknownException} if it is a write that was sent.
 *
 * <p>Keys and values are any bytes. {@link Keys} converts keys that are not UTF-8.
 */
public final class RheaClient implements AutoCloseable {
    static final String VERSION = "0.7.0";

    private final Gateways gateways;
    private final Feeds feeds;
    private final LockWaiters lockWaiters;
    /** In nanoseconds. */
    private final long timeout;

    private RheaClient(Gateways gateways, Feeds feeds, LockWaiters lockWaiters, Duration timeout) {
        this.gateways = gateways;
        this.feeds = feeds;
        this.lockWaiters = lockWaiters;
        this.timeout =
                Math.min(Durations.millis("a timeout", timeout), Integer.MAX_VALUE * 1000L) * Durations.MILLISECOND;
    }

    /** Returns a client for the mounted Secret of a RheaUser, or the cluster that the RHEA_* variables name. */
    public static RheaClient create() {
        return builder().build();
    }

    public static Builder builder() {
        return new Builder();
    }

    /** Says how to reach the gateways. With a RheaUser's Secret at /var/run/rhea, no setting is required. */
    public static final class Builder {
        @Nullable
        List<String> endpoints;

        @Nullable
        Path credentialsDir;

        @Nullable
        Path tokenFile;

        @Nullable
        String user;

        Map<String, String> environment = System.getenv();
        private Duration timeout = Duration.ofSeconds(30);
        private @Nullable Interceptor interceptor;

        private Builder() {}

        /**
         * The URLs of gateways or load balancers. The client uses one until it fails, and then the next. Default: the
         * URLs in RHEA_ENDPOINTS, or else those in the file {@code endpoints} of the credentials directory.
         */
        public Builder endpoints(List<String> urls) {
            if (urls.isEmpty()) {
                throw Failure.invalid("the endpoints are empty: give the URL of a gateway, or leave them out");
            }
            endpoints = List.copyOf(urls);
            return this;
        }

        /** As {@link #endpoints(List)}. */
        public Builder endpoints(String... urls) {
            return endpoints(List.of(urls));
        }

        /**
         * A directory with any of the files ca.crt, token, and tls.crt with tls.key. They are read again as they
         * rotate, and used only with https. Without ca.crt, the JVM's CAs apply. Default: RHEA_CREDENTIALS_DIR, or else
         * /var/run/rhea, if it exists.
         */
        public Builder credentialsDir(Path directory) {
            credentialsDir = requireNonNull(directory, "directory");
            return this;
        }

        /**
         * A file with a token to log in with, such as a CI job's, which is read for each request. It needs https.
         * Default: RHEA_TOKEN_FILE, or else the file {@code token} of the credentials directory.
         */
        public Builder tokenFile(Path file) {
            tokenFile = requireNonNull(file, "file");
            return this;
        }

        /** The user that a token acts as: NAME.NAMESPACE of a RheaUser. Default: RHEA_USER. */
        public Builder user(String name) {
            user = requireNonNull(name, "name");
            return this;
        }

        /** Limits a call with all its retries, but not a wait for a lock or for changes. Default: 30 s. */
        public Builder timeout(Duration limit) {
            timeout = requireNonNull(limit, "limit");
            return this;
        }

        public Builder interceptor(Interceptor hook) {
            interceptor = requireNonNull(hook, "hook");
            return this;
        }

        /** The variables in which to look for RHEA_*. Default: those of the process. */
        public Builder environment(Map<String, String> variables) {
            environment = Map.copyOf(variables);
            return this;
        }

        /**
         * Checks the settings. It does not connect.
         *
         * @throws RheaException with {@code INVALID_ARGUMENT} if they cannot work
         */
        public RheaClient build() {
            var gateways = new Gateways(Settings.of(this), interceptor);
            return new RheaClient(gateways, new Feeds(gateways), new LockWaiters(), timeout);
        }
    }

    /** Returns a view of this client whose calls have another timeout. It is cheap, and closing either closes both. */
    public RheaClient withTimeout(Duration limit) {
        return new RheaClient(gateways, feeds, lockWaiters, limit);
    }

    Deadline deadline() {
        return Deadline.after(timeout);
    }

    /** Reads a key linearizably. */
    public Optional<Entry> get(String key) {
        return get(Request.forKey(Route.GET, key), deadline());
    }

    /** As {@link #get}, but any replica answers, even while its region has no quorum. The entry may be of any age. */
    public Optional<Entry> getStale(String key) {
        Request request = Request.forKey(Route.GET, key);
        request.parameter("stale", true);
        return get(request, deadline());
    }

    /**
     * Reads a key as it was at a time. The entry has {@link Version#NONE} and no TTL.
     *
     * @throws HistoryUnavailableException if that is not known
     */
    public Optional<Entry> getAt(String key, Instant time) {
        Request request = Request.forKey(Route.GET, key);
        request.parameter("at", time);
        return get(request, deadline());
    }

    private Optional<Entry> get(Request request, Deadline deadline) {
        String key = requireNonNull(request.key);
        return Optional.ofNullable(gateways.find(request, deadline))
                .map(got -> new Entry(key, Bytes.wrap(got.body()), got.version(), Duration.ofMillis(got.ttlMs())));
    }

    /**
     * Returns a key's versions, newest first, also if the key was deleted.
     *
     * @throws HistoryUnavailableException if no history is kept for the key
     */
    public List<KeyVersion> history(String key) {
        Json history =
                gateways.call(Request.forKey(Route.HISTORY, key), deadline()).json();
        return history.objects("versions").stream().map(KeyVersion::of).toList();
    }

    /**
     * Writes a key and returns its new version. By default the key becomes permanent, but with
     * {@link Condition#ifVersion} it keeps its expiry.
     */
    public Version put(String key, Bytes value, PutOption... options) {
        return gateways.call(putRequest(key, value, options), deadline()).version();
    }

    /** As {@link #put(String, Bytes, PutOption...)}, with the value in UTF-8. */
    public Version put(String key, String value, PutOption... options) {
        return put(key, Bytes.of(value), options);
    }

    /** As {@link #put(String, Bytes, PutOption...)}. */
    public Version put(String key, byte[] value, PutOption... options) {
        return put(key, Bytes.of(value), options);
    }

    private static Request putRequest(String key, Bytes value, PutOption... options) {
        Request request = Request.forKey(Route.PUT, key);
        request.body = value.array();
        for (PutOption option : options) {
            switch (option) {
                case Condition condition -> condition.applyTo(request);
                case Expiry expiry -> request.parameter(expiry.name, expiry.value);
            }
        }
        return request;
    }

    /** Removes a key, if it exists. */
    public void delete(String key) {
        gateways.call(Request.forKey(Route.DELETE, key), deadline());
    }

    /** Removes a key if the condition holds. */
    public void delete(String key, Condition condition) {
        Request request = Request.forKey(Route.DELETE, key);
        condition.applyTo(request);
        gateways.call(request, deadline());
    }

    /** Removes all keys with a prefix, which must not be empty. It is atomic only within each region. */
    public void deletePrefix(String prefix) {
        if (prefix.isEmpty()) {
            throw Failure.invalid("the prefix is empty, which would delete every key");
        }
        var request = new Request(Route.DELETE_PREFIX, null);
        request.body = Json.write(Map.of("prefixBase64", Bytes.of(prefix)));
        // The stores deduplicate it for one user and a limited time, so it must not be repeated as another, or later.
        request.headers.put("user", "");
        gateways.call(request, deadline().within(300 * Durations.SECOND));
    }

    /**
     * Replaces a key's value with the result of a function, and keeps its expiry. The function gets nothing if the key
     * does not exist, and is called again if somebody else writes first. Its exception ends the update.
     */
    public Entry update(String key, Function<Optional<Bytes>, Bytes> change) {
        Deadline deadline = deadline();
        for (int conflicts = 0; ; conflicts++) {
            Optional<Entry> old = get(Request.forKey(Route.GET, key), deadline);
            Bytes value = requireNonNull(change.apply(old.map(Entry::value)), "the new value");
            Request write = old.isPresent()
                    ? putRequest(key, value, Condition.ifVersion(old.get().version()), Expiry.keep())
                    : putRequest(key, value, Condition.ifAbsent());
            try {
                return new Entry(key, value, gateways.call(write, deadline).version(), Duration.ZERO);
            } catch (ConditionFailedException _) {
                gateways.sleep(Durations.backoff(conflicts) / 4, deadline);
            }
        }
    }

    /**
     * Takes consecutive numbers that no other caller gets, and returns the first. A sequence begins at 0. It ends at
     * 2^53 - 1, and the call fails with the code {@code SEQUENCE_EXHAUSTED} if fewer numbers are left.
     */
    public long sequence(String name, long count) {
        Request request = Request.forKey(Route.SEQUENCE, name);
        request.parameter("step", count);
        Json block = gateways.call(request, deadline()).jsonOfWrite();
        // During a rolling upgrade, a store answers with what is left.
        if (block.number("end") - block.number("start") != count) {
            String detail = "sequence \"" + name + "\" has fewer than " + count + " numbers left";
            throw new Failure("SEQUENCE_EXHAUSTED", detail).toException();
        }
        return block.number("start");
    }

    /**
     * Runs a transaction.
     *
     * @throws FencedException if the check of a lock does not hold
     * @throws ConditionFailedException if another check does not hold
     */
    public TxnResult commit(Txn txn) {
        return TxnResult.of(gateways.call(txn.request(), deadline()).jsonOfWrite());
    }

    /**
     * Returns the entries of one instant in the order of their keys. It reads the first page at once, and further ones
     * one page ahead of the stream, each within the timeout. The stream needs no closing. It throws a
     * {@link CompactedException} if the snapshot has expired, as it may when a page takes the caller over a minute.
     */
    public Stream<Entry> list(Range range, ListOption... options) {
        return list(range.request(Route.LIST), options);
    }

    /** As {@link #list}, without the values. */
    public Stream<KeyInfo> listKeys(Range range, ListOption... options) {
        Request request = range.request(Route.LIST);
        request.parameter("keysOnly", true);
        return list(request, options).map(entry -> new KeyInfo(entry.key(), entry.version(), entry.ttl()));
    }

    private Stream<Entry> list(Request request, ListOption[] options) {
        for (ListOption option : options) {
            request.parameter(option.name, option.value);
        }
        return StreamSupport.stream(new Pages(gateways, request, this::deadline), false);
    }

    /** Returns up to 16,384 entries, with a check for a transaction that depends on them. */
    public CheckedList listForTxn(Range range) {
        Request request = range.request(Route.LIST);
        request.parameter("forTransaction", true);
        Page all = Pages.readAll(gateways, request, deadline());
        return new CheckedList(all.entries(), Check.ofRange(all.json().text("rangeToken")));
    }

    /** Returns a watch that reports every change after this call. */
    public Watch watch(Range range, WatchOption... options) {
        var outage = new Outage();
        Request request = configure(range.request(Route.WATCH), outage, options);
        try (var stream = new EventStream(gateways, request.copy(), new Outage())) {
            String position = stream.next(deadline()).id();
            request.query.remove("from");
            return watchAfter(request, outage, position);
        }
    }

    /** Returns the entries of one instant, and a watch of exactly the changes after it. */
    public WatchedList listAndWatch(Range range, WatchOption... options) {
        var outage = new Outage();
        Page all = Pages.readAll(gateways, configure(Cache.listRequest(range), new Outage(), options), deadline());
        Request request = configure(range.request(Route.WATCH), outage, options);
        return new WatchedList(
                all.entries(), watchAfter(request, outage, all.json().text("position")));
    }

    private static Request configure(Request request, Outage outage, WatchOption[] options) {
        for (WatchOption option : options) {
            option.apply.accept(request, outage);
        }
        return request;
    }

    Watch watchAfter(Request request, Outage outage, String position) {
        return new Watch(gateways, feeds, request, outage, position);
    }

    /**
     * Returns once the cache has every write that was acknowledged before the call, so it fails during an outage. A
     * program that must start then can list with {@link ListOption#stale()}.
     */
    public Cache cache(Range range, CacheListener... listeners) {
        var cache = new Cache(this, gateways, range, Pages.readAll(gateways, Cache.listRequest(range), deadline()));
        Stream.of(listeners).forEach(cache::addListener);
        cache.start();
        return cache;
    }

    /**
     * Waits for a lock, also while the cluster is unavailable or new credentials are on their way, and renews it until
     * it is closed. The TTL is 100 ms to 24 hours. The longest waiter is woken first. If the thread is interrupted, a
     * grant that was on its way is released.
     */
    public Lock lock(String name, Duration ttl, LockOption... options) {
        return new Acquisition(gateways, name, ttl, options, timeout, Deadline.never())
                .waiting(lockWaiters)
                .orElseThrow();
    }

    /** As {@link #lock}, but returns nothing if another holds the lock. */
    public Optional<Lock> tryLock(String name, Duration ttl, LockOption... options) {
        return new Acquisition(gateways, name, ttl, options, timeout, deadline()).withoutWaiting();
    }

    /**
     * As {@link #lock}, but returns nothing if another still holds the lock after the wait. If no gateway has answered
     * by then, it fails as any call does at its timeout. A wait of zero is the same as none.
     */
    public Optional<Lock> tryLock(String name, Duration ttl, Duration wait, LockOption... options) {
        return wait.isPositive()
                ? new Acquisition(gateways, name, ttl, options, timeout, Deadline.after(NANOSECONDS.convert(wait)))
                        .waiting(lockWaiters)
                : tryLock(name, ttl, options);
    }

    /**
     * Waits until the candidate leads the election, which is a lock, then runs the term on this thread and resigns.
     * Call it again to stand for another term.
     *
     * @throws LeaseLostException if the leadership was lost, with any exception of the term as a suppressed one. An
     *     {@link OutcomeUnknownException} of the term is thrown itself, and suppresses the loss.
     */
    public <E extends Exception> void lead(String election, String candidate, Duration ttl, Term<E> term) throws E {
        requireNonNull(term, "term");
        Lock leadership = lock(election, ttl, LockOption.holder(candidate));
        try (var interrupter = new Interrupter()) {
            leadership.onLoss(_ -> interrupter.interrupt());
            term.run(leadership);
        } catch (Exception | Error failure) {
            try {
                leadership.close();
            } catch (RheaException e) {
                boolean isLoss = e instanceof LeaseLostException || e instanceof ClosedException;
                // Any other exception would promise that the term's write was not applied.
                if (isLoss && !(failure instanceof OutcomeUnknownException)) {
                    e.addSuppressed(failure);
                    throw e;
                }
                failure.addSuppressed(e);
            }
            throw failure;
        }
        leadership.close();
    }

    /** Reads who holds a lock. It is empty if the lock is free. */
    public Optional<Holder> holder(String name) {
        return Optional.ofNullable(gateways.find(Request.forKey(Route.READ_OWNER, name), deadline()))
                .flatMap(response -> Holder.of(response.json()));
    }

    /** Follows who holds a lock, or leads an election. */
    public HolderWatch observe(String name) {
        return new HolderWatch(new EventStream(gateways, Request.forKey(Route.WATCH_LOCK, name), new Outage()));
    }

    /**
     * Writes a key with a TTL of at least 100 ms, and renews it until it is closed. The lease is lost if anybody writes
     * or deletes the key.
     */
    public LiveKey keepAlive(String key, Bytes value, Duration ttl, Condition... conditions) {
        long ttlMs = Durations.millis("a TTL", ttl);
        if (ttlMs < 100) {
            throw Failure.invalid("a TTL of " + ttlMs + " ms is too short to keep alive: the minimum is 100 ms");
        }
        Deadline deadline = deadline();
        Request write = putRequest(key, value, conditions);
        write.parameter("ttlMs", ttlMs);
        Version version = gateways.call(write, deadline).version();
        var live = new LiveKey(gateways, key, version, ttlMs, timeout, write.sent);
        try {
            live.start(deadline);
        } catch (RheaException e) {
            Failure failure = e.failure.clone();
            failure.detail = "key \"" + key + "\" was written, but could not be renewed: " + failure.detail;
            failure.maybeApplied = true;
            throw failure.toException();
        }
        return live;
    }

    /** As {@link #keepAlive(String, Bytes, Duration, Condition...)}, with the value in UTF-8. */
    public LiveKey keepAlive(String key, String value, Duration ttl, Condition... conditions) {
        return keepAlive(key, Bytes.of(value), ttl, conditions);
    }

    /**
     * Ends all calls, watches, caches and leases with a {@link ClosedException}. Locks and keys that it kept alive are
     * left to expire.
     */
    @Override
    public void close() {
        gateways.close();
    }
}
