package io.rheakv.client;

import java.util.List;

/** The entries of one instant, and a check that holds until a key in their range is added, written or removed. */
public record CheckedList(List<Entry> entries, Check check) {}
