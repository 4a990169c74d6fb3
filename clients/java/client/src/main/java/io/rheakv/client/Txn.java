package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * A transaction, which {@link RheaClient#commit} applies atomically, across regions too, if all its checks hold. Gets
 * see the state before its writes, and deletes come before puts. It is not safe for concurrent use.
 */
public final class Txn {
    private final List<Check> checks = new ArrayList<>();
    private final List<Map<String, Object>> gets = new ArrayList<>();
    private final List<Map<String, Object>> deletes = new ArrayList<>();
    private final List<Map<String, Object>> puts = new ArrayList<>();

    /** Starts an empty transaction. */
    public Txn() {}

    public Txn check(Check check) {
        checks.add(requireNonNull(check, "check"));
        return this;
    }

    public Txn get(String key) {
        gets.add(Map.of("keyBase64", Bytes.of(key)));
        return this;
    }

    public Txn delete(String key) {
        deletes.add(Map.of("keyBase64", Bytes.of(key)));
        return this;
    }

    /** The key keeps its expiry if the transaction checks or gets it, and otherwise becomes permanent. */
    public Txn put(String key, Bytes value) {
        puts.add(Map.of("keyBase64", Bytes.of(key), "valueBase64", value));
        return this;
    }

    public Txn put(String key, Bytes value, Expiry expiry) {
        puts.add(Map.of("keyBase64", Bytes.of(key), "valueBase64", value, expiry.name, expiry.value));
        return this;
    }

    /** As {@link #put(String, Bytes)}, with the value in UTF-8. */
    public Txn put(String key, String value) {
        return put(key, Bytes.of(value));
    }

    public Txn put(String key, String value, Expiry expiry) {
        return put(key, Bytes.of(value), expiry);
    }

    Request request() {
        var request = new Request(Route.TRANSACTION, null);
        var conditions = checks.stream().map(check -> check.fields).toList();
        request.body = Json.write(Map.of("checks", conditions, "gets", gets, "deletes", deletes, "puts", puts));
        request.checks = List.copyOf(checks);
        return request;
    }
}
