package io.rheakv.client;

import java.net.http.HttpHeaders;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** An attempt that is an HTTP request of its own. */
final class LoneExchange extends Exchange {
    /** A proxy that compresses may add W/ or a suffix. */
    private static final Pattern ETAG = Pattern.compile("(?:W/)?\"(v\\w+-\\w+)(?:-gzip|-br|-zstd)?\"");

    private final CompletableFuture<Outcome> outcome = new CompletableFuture<>();
    private final Buffer body = new Buffer();
    private final Request request;
    private Version version = Version.NONE;
    private long ttlMs;
    private String contentType = "";

    LoneExchange(Settings settings, long turn, Request request) {
        super(settings, turn);
        this.request = request;
    }

    /** Waits until the deadline, or until the thread is interrupted. */
    Outcome run(Connections connections, Deadline deadline) {
        start(connections, request, Background.SENDERS);
        Outcome result = Futures.await(outcome, deadline.remaining());
        return result != null ? result : unanswered(cancel());
    }

    @Override
    boolean onHeaders(HttpHeaders headers) {
        contentType = contentType(headers);
        body.reserve(Math.clamp(headers.firstValueAsLong("content-length").orElse(0), 0, Response.MAX_BYTES));
        // A value of the past has no ETag.
        if (request.route != Route.GET || headers.firstValue("rhea-at").isPresent()) {
            return true;
        }
        Matcher tag = ETAG.matcher(headers.firstValue("etag").orElse(""));
        if (!tag.matches()) {
            return false;
        }
        version = new Version(tag.group(1));
        ttlMs = headers.firstValueAsLong("rhea-ttl-ms").orElse(0);
        return true;
    }

    @Override
    boolean onData(List<ByteBuffer> buffers) {
        body.append(buffers);
        return true;
    }

    @Override
    void onEnd() {
        outcome.complete(new Response(body.take(body.size()), version, ttlMs, contentType));
    }

    @Override
    void onFailure(Failure failure) {
        outcome.complete(failure);
    }
}
