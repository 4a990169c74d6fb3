package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * One HTTP request. A subclass gets a successful response as it arrives, and then exactly one of {@link #onEnd} and
 * {@link #onFailure}, unless it has cancelled. These run on the HTTP client's only thread, so they must not block.
 */
abstract class Exchange {
    private static final String USER_AGENT = "rhea-java/" + RheaClient.VERSION;
    private static final int MAX_PROBLEM_BYTES = 1 << 20;

    private enum Body {
        UNSENT,
        SENT,
        WITHHELD
    }

    /** Names the gateway. */
    final long turn;

    private final Settings settings;
    private final String endpoint;
    private final AtomicReference<Body> body = new AtomicReference<>(Body.UNSENT);
    private final AtomicBoolean isOver = new AtomicBoolean();
    private volatile @Nullable Future<?> sending;
    private volatile Flow.@Nullable Subscription subscription;

    Exchange(Settings settings, long turn) {
        this.settings = settings;
        this.turn = turn;
        endpoint = settings.endpoints().get((int) (turn % settings.endpoints().size()));
    }

    /** Returns whether a response with a status of 2xx is a gateway's. */
    abstract boolean onHeaders(HttpHeaders headers);

    /** Unless it returns true, no further data arrives until {@link #resume}. */
    abstract boolean onData(List<ByteBuffer> buffers);

    abstract void onEnd();

    abstract void onFailure(Failure failure);

    static String contentType(HttpHeaders headers) {
        return headers.firstValue("content-type").orElse("");
    }

    /**
     * Sends the request on a thread of {@code sender}, which it holds until the response's headers have arrived. That
     * must not be the application's thread, because the JDK looks the host up for each request, and neither a timeout
     * nor an interrupt ends a lookup.
     */
    final void start(Connections connections, Request request, Executor sender) {
        String target = request.target();
        try {
            var outgoing = HttpRequest.newBuilder(URI.create(endpoint + target)).header("user-agent", USER_AGENT);
            request.headers.forEach(outgoing::header);
            if (request.body.length > 0 || request.prepare != null) {
                outgoing.method(request.route.method, new Publisher(request.body));
            }
            var task = new FutureTask<>(() -> send(connections, outgoing), true);
            sending = task;
            if (!isOver.get()) { // or another thread has cancelled before there was a task
                sender.execute(task);
            }
        } catch (RuntimeException e) {
            fail(e);
        }
    }

    /** Blocks, because {@code sendAsync} reports a failure through the common pool, which the application may occupy. */
    private void send(Connections connections, HttpRequest.Builder outgoing) {
        try {
            if (Settings.isSecure(endpoint)) {
                logIn(outgoing);
            }
            connections.client().send(outgoing.build(), Subscriber::new);
        } catch (IOException | InterruptedException | RuntimeException e) {
            fail(e);
        }
    }

    private void logIn(HttpRequest.Builder outgoing) throws IOException {
        String token = settings.token();
        if (!token.isEmpty()) {
            outgoing.header("authorization", "Bearer " + token);
        }
        if (settings.user() != null) {
            outgoing.header("rhea-user", settings.user());
        }
    }

    /** The failure of an attempt whose caller has stopped waiting. */
    final Failure unanswered(boolean maybeSent) {
        var failure = Failure.unavailable(endpoint + ": no answer in time", maybeSent);
        failure.isTimeout = true;
        failure.turn = turn;
        return failure;
    }

    final void resume() {
        requireNonNull(subscription).request(1);
    }

    /** Closes the connection, unless the response has ended. Returns whether the body may have reached the network. */
    final boolean cancel() {
        boolean maybeSent = withhold();
        if (!isOver.getAndSet(true)) {
            disconnect();
        }
        return maybeSent;
    }

    private boolean withhold() {
        return body.compareAndExchange(Body.UNSENT, Body.WITHHELD) == Body.SENT;
    }

    private void disconnect() {
        Future<?> task = sending;
        if (task != null) {
            task.cancel(true);
        }
        Flow.Subscription receiving = subscription;
        if (receiving != null) {
            receiving.cancel();
        }
    }

    private void fail(Throwable error) {
        fail(Failure.ofConnection(endpoint, error, withhold()));
    }

    private void fail(Failure failure) {
        if (!isOver.getAndSet(true)) {
            failure.turn = turn;
            onFailure(failure);
        }
    }

    /** Notes when the body is sent, which tells a write that has failed from one whose outcome is unknown. */
    private final class Publisher implements HttpRequest.BodyPublisher {
        private final byte[] bytes;

        Publisher(byte[] bytes) {
            this.bytes = bytes;
        }

        @Override
        public long contentLength() {
            // When a connection breaks, the JDK repeats a GET by itself, with parameters that are outdated by then.
            if (bytes.length == 0 && body.getAndSet(Body.SENT) == Body.SENT) {
                throw new IllegalStateException("the connection was closed");
            }
            return bytes.length;
        }

        @Override
        public void subscribe(Flow.Subscriber<? super ByteBuffer> subscriber) {
            if (body.compareAndExchange(Body.UNSENT, Body.SENT) == Body.WITHHELD) {
                throw new IllegalStateException("the request was cancelled");
            }
            HttpRequest.BodyPublishers.ofByteArray(bytes).subscribe(subscriber);
        }
    }

    private final class Subscriber implements HttpResponse.BodySubscriber<Boolean> {
        private final HttpResponse.ResponseInfo info;
        /** Collects the body of a response that is no success. */
        private final @Nullable Buffer problem;

        Subscriber(HttpResponse.ResponseInfo info) {
            this.info = info;
            problem = info.statusCode() / 100 == 2 && onHeaders(info.headers()) ? null : new Buffer();
        }

        /** Is complete at once, so that a stream holds no thread. */
        @Override
        public CompletionStage<Boolean> getBody() {
            return CompletableFuture.completedFuture(true);
        }

        @Override
        public void onSubscribe(Flow.Subscription given) {
            subscription = given;
            if (isOver.get()) {
                given.cancel();
            } else {
                resume();
            }
        }

        @Override
        public void onNext(List<ByteBuffer> buffers) {
            if (isOver.get()) {
                disconnect();
            } else if (problem == null) {
                if (onData(buffers)) {
                    resume();
                }
            } else if (problem.append(buffers) < MAX_PROBLEM_BYTES) {
                resume();
            } else {
                refuse(problem);
                disconnect();
            }
        }

        @Override
        public void onError(Throwable error) {
            fail(error);
        }

        @Override
        public void onComplete() {
            if (problem != null) {
                refuse(problem);
            } else if (!isOver.getAndSet(true)) {
                onEnd();
            }
        }

        private void refuse(Buffer received) {
            byte[] bytes = received.take(received.size());
            String retryAfter = info.headers().firstValue("retry-after").orElse("");
            Failure failure = info.statusCode() / 100 == 2 ? null : Failure.ofProblem(bytes, retryAfter);
            fail(failure != null ? failure : Failure.unexpected(endpoint, info.statusCode(), bytes));
        }
    }
}
