package io.rheakv.client;

/** The operations of the HTTP API that the client uses. */
enum Route {
    GET("get", "GET", "kv", Mode.READ, "NOT_FOUND"),
    PUT("put", "PUT", "kv", Mode.WRITE, ""),
    DELETE("delete", "DELETE", "kv", Mode.WRITE, ""),
    LIST("list", "GET", "kv", Mode.ALONE, ""),
    HISTORY("history", "GET", "history", Mode.READ, ""),
    RENEW("renew", "POST", "renew", Mode.RENEWAL, ""),
    DELETE_PREFIX("deletePrefix", "POST", "delete-prefix", Mode.WRITE, ""),
    TRANSACTION("transaction", "POST", "txn", Mode.WRITE, ""),
    SEQUENCE("getSequence", "POST", "sequences", Mode.WRITE, ""),
    LOCK("lock", "POST", "locks", Mode.WRITE, "LOCK_HELD"),
    RENEW_LOCK("renewLock", "PUT", "locks", Mode.RENEWAL, ""),
    UNLOCK("unlock", "DELETE", "locks", Mode.WRITE, ""),
    READ_OWNER("readOwner", "GET", "locks", Mode.READ, "NOT_FOUND"),
    WAIT_FOR_LOCK("waitForLock", "GET", "wait-lock", Mode.ALONE, "LOCK_HELD"),
    WATCH("watch", "GET", "watch", Mode.ALONE, ""),
    WATCH_LOCK("watchLock", "GET", "watch-lock", Mode.ALONE, ""),
    BATCH("batch", "POST", "batch", Mode.ALONE, "");

    enum Mode {
        /** In a batch, unless no other call is under way. */
        READ,
        /** In a batch, with a session that keeps it from being applied twice. */
        WRITE,
        /** In a batch of renewals. It is safe to repeat. */
        RENEWAL,
        /** An HTTP request of its own. */
        ALONE
    }

    final String operation;
    final String method;
    final String path;
    final Mode mode;
    /** The code of the problem that is an ordinary answer, which the API returns as an empty result. */
    final String emptyCode;

    Route(String operation, String method, String path, Mode mode, String emptyCode) {
        this.operation = operation;
        this.method = method;
        this.path = "/v1/" + path;
        this.mode = mode;
        this.emptyCode = emptyCode;
    }
}
