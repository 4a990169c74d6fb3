package io.rheakv.client;

import java.util.concurrent.atomic.AtomicReference;

/** Tells credentials that are being replaced from those that never worked, or no longer will. */
final class Login {
    /** The time for new credentials to arrive. A kubelet takes a minute or two to update a Secret's files. */
    private static final long REFUSAL_LIMIT = 300 * Durations.SECOND;

    private sealed interface State {}

    private record Untried() implements State {}

    private record Accepted() implements State {}

    private record Refused(Deadline givesUp) implements State {}

    private final AtomicReference<State> state = new AtomicReference<>(new Untried());

    void accept() {
        if (!(state.get() instanceof Accepted)) {
            state.set(new Accepted());
        }
    }

    /** Whether the failure refuses the credentials, and is worth waiting for new ones. */
    boolean mayRecover(Failure failure) {
        if (!failure.isLoginRefused || state.get() instanceof Untried) {
            return false;
        }
        // A gateway that is not trusted counts as an outage, of any length.
        if (failure.status == 0) {
            return true;
        }
        State now =
                state.updateAndGet(old -> old instanceof Accepted ? new Refused(Deadline.after(REFUSAL_LIMIT)) : old);
        return now instanceof Refused(Deadline givesUp) && givesUp.remaining() > 0;
    }
}
