package io.rheakv.spring;

import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;

/**
 * Replaces Spring Boot's report on a bean that does not bind, which prints the value. It does so
 * for a property of any origin, since a placeholder can refer to an imported one.
 */
@Order(Ordered.HIGHEST_PRECEDENCE)
final class RedactingFailureAnalyzer extends AbstractFailureAnalyzer<BindException> {
    private final Environment environment;

    RedactingFailureAnalyzer(Environment environment) {
        this.environment = environment;
    }

    @Override
    protected @Nullable FailureAnalysis analyze(Throwable rootFailure, BindException cause) {
        return environment instanceof ConfigurableEnvironment sources
                        && !ImportSource.importsOf(sources).isEmpty()
                ? new InvalidConfigurationException(cause).analysis()
                : null;
    }
}
