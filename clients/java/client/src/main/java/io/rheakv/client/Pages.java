package io.rheakv.client;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Spliterators;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Reads a list page by page, and at most one page ahead of the caller. */
final class Pages extends Spliterators.AbstractSpliterator<Entry> {
    // The first page has the gateway's default size, for a caller who stops early. Later ones are larger. A cursor
    // lasts a minute, so only a caller who took less than QUICK_PAGE for a page gets the largest.
    private static final String LATER_PAGE_ENTRIES = "2500";
    private static final String LARGEST_PAGE_ENTRIES = "10000";
    private static final long QUICK_PAGE = 100 * Durations.MILLISECOND;

    private final Gateways gateways;
    private final Request request;
    private final Supplier<Deadline> deadlineOfPage;
    private Page page;
    /** The index of the next entry in the page. */
    private int position;
    /** Whether the request has been changed to that for the next page. */
    private boolean hasAdvanced;

    private long arrived;

    /** Reads the first page. */
    Pages(Gateways gateways, Request first, Supplier<Deadline> deadlineOfPage) {
        super(Long.MAX_VALUE, ORDERED | NONNULL);
        this.gateways = gateways;
        this.deadlineOfPage = deadlineOfPage;
        request = first.copy();
        request.headers.put("accept", Page.CONTENT_TYPE);
        read();
    }

    private void read() {
        page = Page.of(gateways.call(request, deadlineOfPage.get()));
        position = 0;
        hasAdvanced = false;
        arrived = System.nanoTime();
    }

    /** Asks for the next page, if there is one, for a caller who takes this long for a page. */
    private void prefetch(long nanosPerPage) {
        hasAdvanced = true;
        if (page.cursor().isEmpty()) {
            return;
        }
        request.query.put("cursor", page.cursor());
        request.query.put("limit", nanosPerPage < QUICK_PAGE ? LARGEST_PAGE_ENTRIES : LATER_PAGE_ENTRIES);
        request.query.computeIfPresent(
                "remaining",
                (_, count) -> Integer.toString(
                        Integer.parseInt(count) - page.entries().size()));
        gateways.prefetch(request, deadlineOfPage.get());
    }

    @Override
    public boolean tryAdvance(Consumer<? super Entry> action) {
        // Half of the first page shows the caller's speed, and that it wants more than a few entries.
        if (!hasAdvanced && position >= page.entries().size() / 2) {
            prefetch(2 * (System.nanoTime() - arrived));
        }
        while (position == page.entries().size()) {
            if (page.cursor().isEmpty()) {
                return false;
            }
            long took = System.nanoTime() - arrived;
            read();
            prefetch(took);
        }
        action.accept(page.entries().get(position++));
        return true;
    }

    /** Returns all entries, with the JSON of the last page. */
    Page readAll() {
        var entries = new ArrayList<Entry>();
        forEachRemaining(entries::add);
        return new Page(Collections.unmodifiableList(entries), page.json());
    }

    /** As {@link #readAll} within one deadline, but starts again if the snapshot expires. */
    static Page readAll(Gateways gateways, Request first, Deadline deadline) {
        for (int failures = 0; ; failures++) {
            try {
                return new Pages(gateways, first, () -> deadline).readAll();
            } catch (CompactedException _) {
                gateways.sleep(Durations.backoff(failures), deadline);
            }
        }
    }
}
