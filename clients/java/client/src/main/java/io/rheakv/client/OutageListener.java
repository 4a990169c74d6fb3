package io.rheakv.client;

/** Is told when a watch or a cache stops following the cluster. It may be called on one of the client's threads. */
public interface OutageListener {
    /** Called once when changes have stopped arriving, within about 35 s. The client keeps reconnecting. */
    default void onStale(RheaException cause) {}

    /** Called when a stale watch or cache has reconnected. The changes that it has missed follow. */
    default void onRecovered() {}
}
