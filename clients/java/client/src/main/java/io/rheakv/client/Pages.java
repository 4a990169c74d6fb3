package io.rheakv.client;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.Spliterators;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Reads a list page by page, when the caller asks for the next entry. */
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
    private Iterator<Entry> unread;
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
        unread = page.entries().iterator();
        arrived = System.nanoTime();
    }

    /** Returns false after the last page. */
    private boolean readNext() {
        String cursor = page.json().text("cursor");
        if (cursor.isEmpty()) {
            return false;
        }
        request.query.put("cursor", cursor);
        request.query.put(
                "limit", System.nanoTime() - arrived < QUICK_PAGE ? LARGEST_PAGE_ENTRIES : LATER_PAGE_ENTRIES);
        request.query.computeIfPresent(
                "remaining",
                (_, count) -> Integer.toString(
                        Integer.parseInt(count) - page.entries().size()));
        read();
        return true;
    }

    @Override
    public boolean tryAdvance(Consumer<? super Entry> action) {
        while (!unread.hasNext()) {
            if (!readNext()) {
                return false;
            }
        }
        action.accept(unread.next());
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
