package io.rheakv.client;

/** A successful response. Only one that was not in a batch has a content type. */
@SuppressWarnings("ArrayRecordComponent") // it is never compared or shared
record Response(byte[] body, Version version, long ttlMs, String contentType) implements Outcome {
    /** Above the size of a transaction that gets 8 MiB and needs every byte escaped. */
    static final int MAX_BYTES = 128 << 20;

    Json json() {
        return Json.parse(body, body.length);
    }

    /** A write that has succeeded must not pass for one that was not applied, even if its result is unreadable. */
    Json jsonOfWrite() {
        try {
            return json();
        } catch (RheaException e) {
            e.failure.maybeApplied = true;
            throw e.failure.toException();
        }
    }
}
