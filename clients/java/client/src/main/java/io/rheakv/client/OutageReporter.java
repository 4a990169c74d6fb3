package io.rheakv.client;

import org.jspecify.annotations.Nullable;

/** Is told of the state of a stream's connection. */
interface OutageReporter {
    /** Says that there is no connection. {@code isLong} means that changes have been missing for a while already. */
    void interrupt(@Nullable Failure cause, boolean isLong);

    /** Says that a stream has begun, or else that none is wanted any more. */
    void end(boolean isConnected);
}
