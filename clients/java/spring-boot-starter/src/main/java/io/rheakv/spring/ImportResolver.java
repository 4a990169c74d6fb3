package io.rheakv.spring;

import java.util.List;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataLocationResolver;
import org.springframework.boot.context.config.ConfigDataLocationResolverContext;
import org.springframework.boot.diagnostics.FailureAnalyzedException;

/**
 * Gives each import an empty property source, which fixes its precedence. The keys are read later,
 * because a profile's file that names the cluster may not be loaded yet, and because all imports
 * must be read together.
 */
final class ImportResolver implements ConfigDataLocationResolver<Import>, ConfigDataLoader<Import> {
    @Override
    public boolean isResolvable(ConfigDataLocationResolverContext context, ConfigDataLocation location) {
        return location.hasPrefix(Import.SCHEME);
    }

    @Override
    public List<Import> resolve(ConfigDataLocationResolverContext context, ConfigDataLocation location) {
        String prefix = location.getNonPrefixedValue(Import.SCHEME);
        if (!prefix.endsWith("/") || prefix.startsWith("//") || prefix.contains(";")) {
            throw new FailureAnalyzedException(
                    "spring.config.import: \"" + location + "\" is not one prefix that ends with a slash",
                    "Write it like rhea:billing/config/, and separate several imports with commas.");
        }
        return List.of(new Import(prefix, !location.isOptional()));
    }

    @Override
    public ConfigData load(ConfigDataLoaderContext context, Import resource) {
        return new ConfigData(List.of(ImportSource.unread(resource)));
    }
}
