package io.rheakv.client;

/** Makes a write fail with a {@link ConditionFailedException} unless it holds. */
public final class Condition implements PutOption {
    private final String header;
    private final String value;

    private Condition(String header, String value) {
        this.header = header;
        this.value = value;
    }

    /** Requires the key to have this version. */
    public static Condition ifVersion(Version version) {
        return new Condition("if-match", '"' + Request.escape(version.text()) + '"');
    }

    /** Requires the key not to exist. */
    public static Condition ifAbsent() {
        return new Condition("if-none-match", "*");
    }

    void applyTo(Request request) {
        if (request.headers.put(header, value) != null) {
            throw Failure.invalid("a write takes one condition: use a transaction for more");
        }
    }
}
