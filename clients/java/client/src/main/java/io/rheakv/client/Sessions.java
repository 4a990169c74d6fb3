package io.rheakv.client;

import java.security.SecureRandom;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Numbers a client's writes, so that the stores apply each once (docs/internals/batches.md). */
final class Sessions {
    /** Limits the results that a region keeps for a session while its oldest write is open. */
    static final int WINDOW = 2048;
    /** The age of its oldest write at which a session takes no more. */
    private static final long STUCK_AFTER = Durations.SECOND;

    /** The same for all attempts of a write. It has no session until the write is first sent. */
    static final class Identity {
        private @Nullable Session session;
        private long seq;
        private long issuedMs;
    }

    /** Invariant: lowest <= every open write's seq < next <= lowest + WINDOW. */
    private static final class Session {
        final String id;
        /** By seq, modulo the window. */
        final boolean[] open = new boolean[WINDOW];

        long next = 1;
        long lowest = 1;
        /** When lowest last rose, or the session was last idle. */
        long advanced;

        Session() {
            var bytes = new byte[20];
            new SecureRandom().nextBytes(bytes);
            id = HexFormat.of().formatHex(bytes);
        }
    }

    private final List<Session> all = new ArrayList<>();
    /** Added to the wall clock. */
    private long correctionMs;

    /** Gives the writes their identities, unless they have them, and returns the session field of each. */
    synchronized List<String> fields(List<Identity> writes) {
        var now = Moment.now();
        var fields = new ArrayList<String>(writes.size());
        for (Identity write : writes) {
            Session session = write.session;
            if (session == null) {
                session = withCapacity(now.nanoTime());
                write.session = session;
                write.seq = session.next++;
                write.issuedMs = now.wallMs() + correctionMs;
                session.open[(int) (write.seq % WINDOW)] = true;
            }
            fields.add(session.id + ',' + write.seq + ',' + session.lowest + ',' + Math.max(write.issuedMs, 0));
        }
        return fields;
    }

    private Session withCapacity(long now) {
        for (Session session : all) {
            if (session.lowest == session.next) {
                session.advanced = now;
            }
            if (session.next - session.lowest < WINDOW && now - session.advanced < STUCK_AFTER) {
                return session;
            }
        }
        all.add(new Session());
        return withCapacity(now);
    }

    /** Lets the stores forget a write, which must not be sent again. */
    synchronized void end(Identity write) {
        Session session = write.session;
        if (session == null) {
            return;
        }
        session.open[(int) (write.seq % WINDOW)] = false;
        if (write.seq == session.lowest) {
            session.advanced = System.nanoTime();
        }
        while (session.lowest < session.next && !session.open[(int) (session.lowest % WINDOW)]) {
            session.lowest++;
        }
    }

    /**
     * Adopts the time that a region has asked for when it refused a write for its date. It dates that write anew, and
     * returns true, if the region cannot have applied and forgotten an attempt since the first was sent.
     */
    synchronized boolean correctClock(Identity write, Moment sent, long issueAtMs, long rememberedMs) {
        correctionMs = issueAtMs - System.currentTimeMillis();
        if (sent.elapsed() >= Durations.trusted(TimeUnit.MILLISECONDS.toNanos(rememberedMs))) {
            return false;
        }
        write.issuedMs = issueAtMs;
        return true;
    }
}
