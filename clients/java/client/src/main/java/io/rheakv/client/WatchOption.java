package io.rheakv.client;

import static java.util.Objects.requireNonNull;

import java.util.function.BiConsumer;

/** Changes what a watch reports. */
public final class WatchOption {
    final BiConsumer<Request, Outage> apply;

    private WatchOption(BiConsumer<Request, Outage> apply) {
        this.apply = apply;
    }

    /** Adds the replaced values. */
    public static WatchOption withPrevious() {
        return new WatchOption((request, _) -> request.parameter("previous", "true"));
    }

    /**
     * Starts after the {@link Watch#position()} of an earlier watch with the same range and options. It is not for
     * {@link RheaClient#listAndWatch}.
     */
    public static WatchOption from(String position) {
        requireNonNull(position, "position");
        return new WatchOption((request, _) -> request.parameter("from", position));
    }

    /** Reports outages to the listener instead of the log. */
    public static WatchOption listener(OutageListener listener) {
        requireNonNull(listener, "listener");
        return new WatchOption((_, outage) -> outage.listeners.add(listener));
    }
}
