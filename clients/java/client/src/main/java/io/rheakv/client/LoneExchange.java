package io.rheakv.client;

import java.net.http.HttpHeaders;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** An attempt that is an HTTP request of its own. */
final class LoneExchange extends Exchange {
    /** A proxy that compresses may add W/ or a suffix. */
    private static final Pattern ETAG = Pattern.compile("(?:W/)?\"(v\\w+-\\w+)(?:-gzip|-br|-zstd)?\"");

    private final CompletableFuture<Outcome> outcome = new CompletableFuture<>();
    private final Buffer body = new Buffer();
    private final Route route;
    private Version version = Version.NONE;
    private long ttlMs;
    private String contentType = "";

    LoneExchange(Settings settings, long turn, Route route) {
        super(settings, turn);
        this.route = route;
    }

    /** Gives up after this time, also if nobody awaits the outcome. */
    void expireAfter(long nanos) {
        Future<?> timer = Background.runAfter(nanos, () -> outcome.complete(unanswered(cancel())));
        var _ = outcome.thenRun(() -> timer.cancel(false));
    }

    /** Waits until the deadline, or until the thread is interrupted. */
    Outcome await(Deadline deadline) {
        Outcome result = Futures.await(outcome, deadline.remaining());
        return result != null ? result : unanswered(cancel());
    }

    @Override
    boolean onHeaders(HttpHeaders headers) {
        contentType = contentType(headers);
        body.reserve(Math.clamp(headers.firstValueAsLong("content-length").orElse(0), 0, Response.MAX_BYTES));
        // A value of the past has no ETag.
        if (route != Route.GET || headers.firstValue("rhea-at").isPresent()) {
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
