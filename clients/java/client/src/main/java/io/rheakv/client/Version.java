package io.rheakv.client;

import static java.util.Objects.requireNonNull;

/** Identifies one write of a key. Versions can only be compared for equality. */
public record Version(String text) {
    /** Stands for a version that is not known. No key has it. */
    public static final Version NONE = new Version("");

    public Version {
        requireNonNull(text, "text");
    }

    @Override
    public String toString() {
        return text;
    }
}
