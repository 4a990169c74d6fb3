package io.rheakv.client;

import java.util.Map;

/** A condition of a {@link Txn}. {@link Lock#check()} and {@link RheaClient#listForTxn} return others. */
public final class Check {
    private static final String FENCING_TOKEN = "fencingToken";

    final Map<String, Object> fields;

    private Check(Map<String, Object> fields) {
        this.fields = fields;
    }

    private static Check of(String key, String condition, Object value) {
        return new Check(Map.of("keyBase64", Bytes.of(key), condition, value));
    }

    /** Holds if the key has this version. */
    public static Check hasVersion(String key, Version version) {
        return of(key, "version", version.text());
    }

    /** Holds if the key has this value. */
    public static Check hasValue(String key, Bytes value) {
        return of(key, "valueBase64", value);
    }

    /** Holds if the key has this value. */
    public static Check hasValue(String key, String value) {
        return hasValue(key, Bytes.of(value));
    }

    /** Holds if the key does not exist. */
    public static Check absent(String key) {
        return of(key, "absent", true);
    }

    /** Holds while the lock is held with this fencing token. If not, the commit throws a {@link FencedException}. */
    public static Check hasToken(String lock, long token) {
        return of(lock, FENCING_TOKEN, token);
    }

    static Check ofRange(String rangeToken) {
        return new Check(Map.of("rangeToken", rangeToken));
    }

    boolean isOfLock() {
        return fields.containsKey(FENCING_TOKEN);
    }
}
