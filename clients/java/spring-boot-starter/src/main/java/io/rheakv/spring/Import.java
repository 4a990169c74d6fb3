package io.rheakv.spring;

import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.config.ConfigDataResource;

/** One {@code rhea:PREFIX} of {@code spring.config.import}. */
final class Import extends ConfigDataResource {
    static final String SCHEME = "rhea:";

    final String prefix;
    final boolean isRequired;

    Import(String prefix, boolean isRequired) {
        this.prefix = prefix;
        this.isRequired = isRequired;
    }

    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Import that && prefix.equals(that.prefix) && isRequired == that.isRequired;
    }

    @Override
    public int hashCode() {
        return prefix.hashCode();
    }

    @Override
    public String toString() {
        return (isRequired ? "" : "optional:") + SCHEME + prefix;
    }
}
