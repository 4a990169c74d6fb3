package driver;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import io.rheakv.client.Bytes;
import io.rheakv.client.Cache;
import io.rheakv.client.Check;
import io.rheakv.client.CheckedList;
import io.rheakv.client.Condition;
import io.rheakv.client.Entry;
import io.rheakv.client.HolderWatch;
import io.rheakv.client.Lease;
import io.rheakv.client.ListOption;
import io.rheakv.client.LiveKey;
import io.rheakv.client.Lock;
import io.rheakv.client.LockOption;
import io.rheakv.client.PutOption;
import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import io.rheakv.client.Version;
import io.rheakv.client.Watch;
import io.rheakv.client.WatchOption;
import io.rheakv.client.WatchedList;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import tools.jackson.jr.ob.JSON;

/** One client, which runs each command on a virtual thread. */
final class Session implements AutoCloseable {
    /** The client has answered that another holds the lock. */
    static final class Held extends RuntimeException {}

    private final Command settings;
    private final OutputStream output;
    /** An interrupt would close the socket of a virtual thread that writes to it. */
    private final Executor writer =
            Executors.newSingleThreadExecutor(Thread.ofVirtual().factory());

    private final Map<Long, Thread> running = new ConcurrentHashMap<>();
    private @Nullable RheaClient client;
    private @Nullable Cache cache;
    private volatile @Nullable Lease lease;
    private volatile @Nullable Watch watched;
    /** Of the last lock or listForTxn. */
    private volatile @Nullable Check saved;

    Session(Command settings, OutputStream output) {
        this.settings = settings;
        this.output = output;
    }

    private synchronized RheaClient client() {
        if (client == null) {
            var builder = RheaClient.builder().environment(settings.strings("env"));
            List<String> args = settings.items("args", String.class).toList();
            if (!args.getFirst().isEmpty()) {
                builder.credentialsDir(Path.of(args.getFirst()));
            }
            if (args.size() > 1) {
                builder.endpoints(args.subList(1, args.size()));
            }
            client = builder.build();
        }
        return client;
    }

    void start(Command command) {
        Thread thread = Thread.ofVirtual().unstarted(() -> {
            try {
                RheaClient kv = command.has("timeoutMs") ? client().withTimeout(command.millis("timeoutMs")) : client();
                emit(command, "result", run(kv, command));
            } catch (RuntimeException e) {
                emit(command, "error", Output.of(e));
            } finally {
                running.remove(command.number("id"));
            }
        });
        running.put(command.number("id"), thread);
        thread.start();
    }

    private void emit(Command command, String kind, @Nullable Object content) {
        String line = JSON.std
                .with(JSON.Feature.WRITE_NULL_PROPERTIES)
                .asString(Output.object("id", command.number("id"), kind, content));
        writer.execute(() -> {
            try {
                output.write((line + "\n").getBytes(UTF_8));
            } catch (IOException _) {
                // The test has ended this client.
            }
        });
    }

    private @Nullable Object run(RheaClient kv, Command command) {
        String key = command.key();
        return switch (command.text("op")) {
            case "get" ->
                (command.flag("stale") ? kv.getStale(key) : kv.get(key))
                        .map(Output::of)
                        .orElse(null);
            case "getAt" -> kv.getAt(key, command.at()).map(Output::of).orElse(null);
            case "history" -> kv.history(key).stream().map(Output::of).toList();
            case "put" -> {
                var options = Stream.<PutOption>concat(command.condition().stream(), command.expiry().stream());
                yield kv.put(key, command.value(), options.toArray(PutOption[]::new))
                        .text();
            }
            case "sequence" -> kv.sequence(key, command.number("count"));
            case "list", "listAt" -> Output.of(list(kv, command));
            case "listForTxn" -> {
                CheckedList listed = kv.listForTxn(command.range());
                saved = listed.check();
                yield Output.of(listed.entries().stream());
            }
            case "txn" -> Output.of(kv.commit(transaction(command)));
            case "held" -> requireNonNull(lease).isHeld();
            case "isWatchStale" -> requireNonNull(watched).isStale();
            case "cached" -> cached(kv, command);
            case "holder" -> kv.holder(key).map(Output::of).orElse(null);
            default -> {
                runWithoutResult(kv, command);
                yield null;
            }
        };
    }

    private void runWithoutResult(RheaClient kv, Command command) {
        String key = command.key();
        switch (command.text("op")) {
            case "delete" -> command.condition().ifPresentOrElse(each -> kv.delete(key, each), () -> kv.delete(key));
            case "deletePrefix" -> kv.deletePrefix(command.range().prefix());
            case "increment" ->
                kv.update(
                        key,
                        old -> Bytes.of(Long.toString(
                                Long.parseLong(old.map(Bytes::text).orElse("0")) + 1)));
            case "watch" -> watch(kv, command);
            case "lock" -> lock(kv, command);
            case "keepAlive" -> {
                var conditions = command.condition().stream().toArray(Condition[]::new);
                try (LiveKey live = kv.keepAlive(key, command.value(), command.millis("ttlMs"), conditions)) {
                    hold(
                            command,
                            live,
                            Check.hasVersion(key, live.version()),
                            live.version().text());
                }
            }
            case "observe" -> {
                try (HolderWatch holders = kv.observe(key)) {
                    while (true) {
                        emit(command, "event", holders.next().map(Output::of).orElse(null));
                    }
                }
            }
            case "cancel" ->
                Optional.ofNullable(running.get(command.number("target"))).ifPresent(Thread::interrupt);
            case "close" -> kv.close();
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private static Stream<Entry> list(RheaClient kv, Command command) {
        var chosen = new ArrayList<ListOption>();
        if (command.flag("reverse")) {
            chosen.add(ListOption.reverse());
        }
        if (command.flag("stale")) {
            chosen.add(ListOption.stale());
        }
        if (command.has("limit")) {
            chosen.add(ListOption.limit((int) command.number("limit")));
        }
        if (command.has("at")) {
            chosen.add(ListOption.at(command.at()));
        }
        var options = chosen.toArray(ListOption[]::new);
        return command.flag("keysOnly")
                ? kv.listKeys(command.range(), options)
                        .map(info -> new Entry(info.key(), Bytes.EMPTY, info.version(), info.ttl()))
                : kv.list(command.range(), options);
    }

    private Txn transaction(Command command) {
        var txn = new Txn();
        command.commands("checks").map(this::check).forEach(txn::check);
        command.items("gets", String.class).map(Command::keyOf).forEach(txn::get);
        command.items("deletes", String.class).map(Command::keyOf).forEach(txn::delete);
        command.commands("puts")
                .forEach(put -> put.expiry()
                        .ifPresentOrElse(
                                expiry -> txn.put(put.key(), put.value(), expiry),
                                () -> txn.put(put.key(), put.value())));
        return txn;
    }

    private Check check(Command check) {
        if (check.flag("saved")) {
            return requireNonNull(saved);
        }
        if (check.has("version")) {
            return Check.hasVersion(check.key(), new Version(check.text("version")));
        }
        return check.has("value") ? Check.hasValue(check.key(), check.value()) : Check.absent(check.key());
    }

    private synchronized Object cached(RheaClient kv, Command command) {
        if (cache == null) {
            cache = kv.cache(command.range());
        }
        return Output.object("entries", Output.of(cache.snapshot().values().stream()), "isStale", cache.isStale());
    }

    private void watch(RheaClient kv, Command command) {
        var chosen = new ArrayList<WatchOption>();
        if (command.flag("previous")) {
            chosen.add(WatchOption.withPrevious());
        }
        if (command.has("position")) {
            chosen.add(WatchOption.from(command.text("position")));
        }
        var options = chosen.toArray(WatchOption[]::new);
        WatchedList listed = command.flag("list")
                ? kv.listAndWatch(command.range(), options)
                : new WatchedList(List.of(), kv.watch(command.range(), options));
        try (Watch watch = listed.watch()) {
            watched = watch;
            Object entries = Output.of(listed.entries().stream());
            emit(
                    command,
                    "event",
                    Output.object("entries", entries, "changes", List.of(), "position", watch.position()));
            while (true) {
                var changes = watch.next().stream().map(Output::of).toList();
                emit(command, "event", Output.object("changes", changes, "position", watch.position()));
            }
        }
    }

    private void lock(RheaClient kv, Command command) {
        Duration ttl = command.millis("ttlMs");
        if (!command.has("waitMs")) {
            kv.lead(
                    command.key(),
                    command.text("holder"),
                    ttl,
                    lock -> hold(command, lock, lock.check(), lock.token()));
            return;
        }
        LockOption holder = LockOption.holder(command.text("holder"));
        try (Lock lock =
                kv.tryLock(command.key(), ttl, command.millis("waitMs"), holder).orElseThrow(Held::new)) {
            hold(command, lock, lock.check(), lock.token());
        }
    }

    /** Keeps a lease until the command is cancelled or the lease ends. */
    private void hold(Command command, Lease held, Check check, Object event) {
        lease = held;
        saved = check;
        emit(command, "event", event);
        held.awaitEnd();
    }

    /** Like the end of a process, it releases nothing. */
    @Override
    public synchronized void close() {
        if (client != null) {
            client.close();
        }
    }
}
