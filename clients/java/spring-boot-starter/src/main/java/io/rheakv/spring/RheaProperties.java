package io.rheakv.spring;

import io.rheakv.client.RheaClient;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * The starter's settings. The client's are one level down, or Spring would bind RHEA_ENDPOINTS to them, which the
 * client reads by rules of its own.
 */
record RheaProperties(
        @DefaultValue("true") boolean enabled, @DefaultValue Client client) {
    /** Paths are text, because Spring would look for a relative {@link Path} on the class path first. */
    record Client(
            @Nullable List<String> endpoints,
            @Nullable String credentialsDir,
            @Nullable String tokenFile,
            @Nullable String user,
            @Nullable Duration timeout) {}

    /** Refuses unknown settings. */
    static RheaProperties of(ConfigurableEnvironment environment) {
        var strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
        return Binder.get(environment).bindOrCreate("rhea", Bindable.of(RheaProperties.class), strict);
    }

    /** Takes the RHEA_* variables from Spring's view of them, which a test can replace. */
    RheaClient.Builder builder(ConfigurableEnvironment environment) {
        var variables = new HashMap<String, String>();
        if (environment.getPropertySources().get(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME)
                instanceof SystemEnvironmentPropertySource system) {
            system.getSource().forEach((name, value) -> variables.put(name, value.toString()));
        }
        var builder = RheaClient.builder().environment(variables);
        Optional.ofNullable(client.endpoints).ifPresent(builder::endpoints);
        Optional.ofNullable(client.credentialsDir).map(Path::of).ifPresent(builder::credentialsDir);
        Optional.ofNullable(client.tokenFile).map(Path::of).ifPresent(builder::tokenFile);
        Optional.ofNullable(client.user).ifPresent(builder::user);
        Optional.ofNullable(client.timeout).ifPresent(builder::timeout);
        return builder;
    }
}
