package io.rheakv.client;

import java.util.Optional;

/** Who holds a lock or leads an election. */
public record Holder(String name, long token) {
    static Optional<Holder> of(Json json) {
        return json.has("fencingToken")
                ? Optional.of(new Holder(json.key("context"), json.number("fencingToken")))
                : Optional.empty();
    }
}
