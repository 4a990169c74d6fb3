package io.rheakv.client;

import java.util.List;

/** The entries of one instant, and a watch of exactly the changes after it. Closing it closes the watch. */
public record WatchedList(List<Entry> entries, Watch watch) implements AutoCloseable {
    @Override
    public void close() {
        watch.close();
    }
}
