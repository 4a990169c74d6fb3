package io.rheakv.client;

import static java.util.Objects.requireNonNull;

/** Changes how a lock is held. */
public final class LockOption {
    final String holder;

    private LockOption(String holder) {
        this.holder = holder;
    }

    /** Names the holder, in up to 1 KiB, to those who read the lock. */
    public static LockOption holder(String name) {
        return new LockOption(requireNonNull(name, "name"));
    }
}
