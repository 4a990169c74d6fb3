package io.rheakv.client;

import org.jspecify.annotations.Nullable;

/**
 * Is told of each request, for traces and metrics. An update makes two requests, and a list one for each page. The span
 * of a page that was read ahead is only the wait for it. Watches are not reported. It never sees a value or a lock's
 * handle, and its exceptions are logged.
 */
@FunctionalInterface
public interface Interceptor {
    /** Called on the caller's thread when a request begins. Renewals are called from the client's own threads. */
    Span begin(Call call);

    /**
     * Describes a request.
     *
     * @param operation its name in the HTTP API's reference, such as {@code put} or {@code transaction}
     * @param key the key, lock or sequence, if the request has exactly one
     */
    record Call(String operation, @Nullable String key) {}

    /** One request, with all its retries. Its methods are called on the thread that began it. */
    @FunctionalInterface
    interface Span {
        /** The W3C traceparent to send, if any. A store logs it if the call is slow. */
        default @Nullable String traceparent() {
            return null;
        }

        /** Called once, with null after a success. A key that is absent and a lock that is held are no failures. */
        void end(@Nullable RheaException failure);
    }
}
