package io.rheakv.client;

import java.util.SortedSet;

/** Is told what happens to a {@link Cache}. A slow listener delays the cache's updates, and its exceptions are logged. */
@FunctionalInterface
public interface CacheListener extends OutageListener {
    /**
     * Called once after each update, which has one or more whole transactions, but not for the initial contents. The
     * cache does not change during the call.
     *
     * @param keys those that were written or removed
     */
    void onChange(Cache cache, SortedSet<String> keys);

    /** Called once if the cache fails for good, as with {@code PERMISSION_DENIED}. */
    default void onFailure(RheaException cause) {}
}
