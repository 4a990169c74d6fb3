package io.rheakv.client;

import java.time.Instant;

/** Changes what a list returns. */
public final class ListOption {
    final String name;
    final String value;

    private ListOption(String name, String value) {
        this.name = name;
        this.value = value;
    }

    /** Lists from the last key to the first. */
    public static ListOption reverse() {
        return new ListOption("reverse", "true");
    }

    /** Ends a list after this many entries, which must be at least 1. It is cheaper than {@code Stream.limit}. */
    public static ListOption limit(int entries) {
        if (entries < 1) {
            throw Failure.invalid("the limit is " + entries + ": it must be at least 1, or left out");
        }
        return new ListOption("remaining", Integer.toString(entries));
    }

    /**
     * Lets any replica answer, even while its region has no quorum. The entries may be of any age, and are not of one
     * instant.
     */
    public static ListOption stale() {
        return new ListOption("stale", "true");
    }

    /**
     * Lists the entries as they were at a time, with {@link Version#NONE} and no TTL. The list fails with a
     * {@link HistoryUnavailableException} if any key of the range is not known as of that time.
     */
    public static ListOption at(Instant time) {
        return new ListOption("at", time.toString());
    }
}
