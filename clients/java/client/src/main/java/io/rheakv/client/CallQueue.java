package io.rheakv.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.net.http.HttpHeaders;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/** Sends the calls that are waiting at one moment as one batch. docs/internals/batches.md explains the limits. */
final class CallQueue {
    private static final int BATCH_CALLS = 256;
    private static final int BATCH_BYTES = 256 << 10;
    /** So many batches may be in flight without a pause between them. With n in flight, the pause is n times PAUSE. */
    private static final int PROMPT_BATCHES = 2;

    private static final long PAUSE = 5 * Durations.MILLISECOND;
    private static final byte[] SESSION_FIELD = " session:".getBytes(ISO_8859_1);

    /** One attempt of a request. The queue's monitor guards its mutable fields. */
    private static final class Call {
        final Request request;
        final byte[] line;
        final CompletableFuture<Outcome> outcome = new CompletableFuture<>();
        /** Null while it is queued. */
        @Nullable
        Batch batch;
        /** Whether it has its outcome, or its caller has left. */
        boolean isEnded;

        Call(Request request) {
            this.request = request;
            line = request.line();
        }
    }

    private final Gateways gateways;
    private final Connections connections;
    private final Queue<Call> waiting = new ArrayDeque<>();
    private int inFlight;
    /** True from the decision to send a batch until it has taken its calls. */
    private boolean isStarting;

    private boolean hasTimer;
    private long lastStart;
    /** The calls in the last batch. */
    private int lastSize;

    CallQueue(Gateways gateways, Connections connections) {
        this.gateways = gateways;
        this.connections = connections;
    }

    /** Waits until the deadline, or for the limit from when the call has left, or until the thread is interrupted. */
    Outcome attempt(Request request, Deadline deadline, long limit) {
        if (request.route.mode == Route.Mode.READ && enterAlone()) {
            try {
                return gateways.attemptAlone(request, deadline.within(limit));
            } finally {
                leave();
            }
        }
        var call = new Call(request);
        enqueue(call);
        // A backlog says nothing about the gateway, so the time in the queue does not count.
        for (long left = limit; left > 0; left = limit - sinceSent(call)) {
            Outcome outcome = Futures.await(call.outcome, Math.min(left, deadline.remaining()));
            if (outcome != null) {
                return outcome;
            }
            if (gateways.hasEnded(deadline)) {
                break;
            }
        }
        return abandon(call);
    }

    /** Counts a read as in flight, if no other call is likely to join it. As an ordinary request it is cheaper. */
    private synchronized boolean enterAlone() {
        if (lastSize > 1 || !waiting.isEmpty() || inFlight >= PROMPT_BATCHES || isStarting) {
            return false;
        }
        inFlight++;
        lastStart = System.nanoTime();
        return true;
    }

    private synchronized void enqueue(Call call) {
        waiting.add(call);
        schedule();
    }

    private synchronized void leave() {
        inFlight--;
        schedule();
    }

    private synchronized long sinceSent(Call call) {
        return call.batch == null ? 0 : System.nanoTime() - call.batch.started;
    }

    /** Cancels a batch that nobody awaits any more, and then learns whether it has reached the network. */
    private Outcome abandon(Call call) {
        Batch batch;
        boolean hasOutcome;
        boolean isLast = false;
        synchronized (this) {
            hasOutcome = call.isEnded;
            call.isEnded = true;
            batch = call.batch;
            if (batch != null && !hasOutcome) {
                isLast = --batch.awaited == 0;
            }
        }
        if (hasOutcome) {
            return call.outcome.join();
        }
        return batch == null
                ? Failure.unavailable("it was still queued behind other calls", false)
                : batch.unanswered(!isLast || batch.abort());
    }

    /** Starts a batch now or later, if calls are waiting. The monitor must be held. */
    private void schedule() {
        if (waiting.isEmpty() || isStarting) {
            return;
        }
        long pause = inFlight < PROMPT_BATCHES ? 0 : inFlight * PAUSE - (System.nanoTime() - lastStart);
        if (pause <= 0) {
            isStarting = true;
            inFlight++;
            Background.run(() -> {
                yieldToCallers();
                send();
            });
        } else if (!hasTimer) {
            hasTimer = true;
            var _ = Background.runAfter(pause, this::endPause);
        }
    }

    private synchronized void endPause() {
        hasTimer = false;
        schedule();
    }

    /** Lets those that the last results have woken call again, so that they share the batch. It never sleeps. */
    @SuppressWarnings("ThreadPriorityCheck") // only the size of a batch depends on the scheduler
    private void yieldToCallers() {
        for (int before = -1, now = 0; before < now && now < BATCH_CALLS; ) {
            Thread.yield();
            before = Math.max(now, 1);
            synchronized (this) {
                now = waiting.size();
            }
        }
    }

    private void send() {
        var batch = new Batch();
        List<String> sessions = take(batch);
        if (batch.calls.isEmpty()) {
            leave();
            return;
        }
        var request = new Request(Route.BATCH, null);
        request.headers.put("content-type", BatchResults.CONTENT_TYPE);
        request.body = encode(batch.calls, sessions);
        batch.start(connections, request, Runnable::run);
    }

    /**
     * Moves waiting calls to the batch, and returns the session fields of its writes. It gives them their identities
     * under the monitor, so that no write gets one after its caller has left.
     */
    private synchronized List<String> take(Batch batch) {
        var writes = new ArrayList<Sessions.Identity>();
        long size = 0;
        for (; !waiting.isEmpty() && batch.calls.size() < BATCH_CALLS; waiting.remove()) {
            Call call = waiting.element();
            if (call.isEnded) {
                continue;
            }
            size += call.line.length + call.request.body.length;
            if (size > BATCH_BYTES && !batch.calls.isEmpty()) {
                break;
            }
            call.batch = batch;
            batch.calls.add(call);
            if (call.request.isWrite()) {
                writes.add(call.request.identity);
            }
        }
        lastSize = batch.calls.size();
        lastStart = System.nanoTime();
        batch.awaited = lastSize;
        batch.started = lastStart;
        isStarting = false;
        schedule();
        return gateways.sessions.fields(writes);
    }

    private static byte[] encode(List<Call> calls, List<String> sessions) {
        int size = 0;
        for (Call call : calls) {
            size += call.line.length + 1 + call.request.body.length;
        }
        for (String session : sessions) {
            size += SESSION_FIELD.length + session.length();
        }
        ByteBuffer body = ByteBuffer.allocate(size);
        Iterator<String> fields = sessions.iterator();
        for (Call call : calls) {
            body.put(call.line);
            if (call.request.isWrite()) {
                body.put(SESSION_FIELD).put(fields.next().getBytes(ISO_8859_1));
            }
            body.put((byte) '\n').put(call.request.body);
        }
        return body.array();
    }

    /** One HTTP request, which delivers its results as they arrive. */
    private final class Batch extends Exchange {
        final List<Call> calls = new ArrayList<>();
        /** The calls that have not ended. The queue's monitor guards this and {@link #started}. */
        int awaited;

        long started;

        private final BatchResults results = new BatchResults();
        private final AtomicBoolean hasLeft = new AtomicBoolean();
        private int received;
        /** The last result waits for the end of the response, so that its caller finds the connection free. */
        private volatile BatchResults.@Nullable Result last;

        Batch() {
            super(gateways.settings, gateways.turn());
        }

        @Override
        boolean onHeaders(HttpHeaders headers) {
            return contentType(headers).startsWith(BatchResults.CONTENT_TYPE);
        }

        @Override
        boolean onData(List<ByteBuffer> buffers) {
            results.append(buffers);
            try {
                for (var result = results.next(); result != null; result = results.next()) {
                    Call call = calls.get(result.index());
                    if (++received == calls.size()) {
                        last = result;
                    } else if (!deliver(call, result.outcome())) {
                        abort();
                        return false;
                    }
                }
                return true;
            } catch (IllegalArgumentException | IndexOutOfBoundsException _) {
                cancel();
                onFailure(BatchResults.malformed());
                return false;
            }
        }

        @Override
        void onEnd() {
            onFailure(Failure.unavailable("the response to a batch ended early", true));
        }

        /** Gives the failure to the calls that have no result. */
        @Override
        void onFailure(Failure failure) {
            leaveOnce();
            var result = last;
            if (result != null && !deliver(calls.get(result.index()), result.outcome())) {
                return;
            }
            if (failure.code.equals("UNKNOWN_PATH")) {
                failure.detail =
                        "the gateway takes no batches: check the endpoint, and upgrade the cluster before its clients";
            }
            for (Call call : calls) {
                deliver(call, failure.clone());
            }
        }

        /** Returns whether the batch may have reached the network. */
        boolean abort() {
            boolean maybeSent = cancel();
            leaveOnce();
            return maybeSent;
        }

        private void leaveOnce() {
            if (!hasLeft.getAndSet(true)) {
                leave();
            }
        }

        /** Does nothing for a call that has ended. Returns whether another call of the batch is awaited. */
        private boolean deliver(Call call, Outcome outcome) {
            boolean isAwaited;
            synchronized (CallQueue.this) {
                if (call.isEnded) {
                    return awaited > 0;
                }
                call.isEnded = true;
                isAwaited = --awaited > 0;
            }
            if (outcome instanceof Failure failure) {
                failure.turn = turn;
            }
            call.outcome.complete(outcome);
            return isAwaited;
        }
    }
}
