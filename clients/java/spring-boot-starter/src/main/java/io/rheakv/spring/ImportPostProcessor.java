package io.rheakv.spring;

import io.rheakv.client.OutcomeUnknownException;
import io.rheakv.client.RheaClient;
import io.rheakv.client.RheaException;
import io.rheakv.client.UnavailableException;
import java.util.List;
import org.apache.commons.logging.Log;
import org.springframework.boot.EnvironmentPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.context.config.ConfigDataEnvironmentPostProcessor;
import org.springframework.boot.diagnostics.FailureAnalyzedException;
import org.springframework.boot.logging.DeferredLogFactory;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;

/** Reads the imports for the first time. There are no beans yet, so it uses a client of its own. */
@Order(ConfigDataEnvironmentPostProcessor.ORDER + 1)
final class ImportPostProcessor implements EnvironmentPostProcessor {
    private final Log log;

    ImportPostProcessor(DeferredLogFactory logs) {
        log = logs.getLog(ImportPostProcessor.class);
    }

    @Override
    public void postProcessEnvironment(ConfigurableEnvironment environment, SpringApplication application) {
        var properties = RheaProperties.of(environment);
        List<Import> imports = ImportSource.importsOf(environment);
        if (imports.isEmpty() || !properties.enabled()) {
            return;
        }
        try (RheaClient client = properties.builder(environment).build()) {
            for (ImportSource source : ImportSource.read(client, imports)) {
                environment.getPropertySources().replace(source.getName(), source);
            }
        } catch (RheaException e) {
            String problem = "Cannot read " + imports + ": " + e.getMessage();
            boolean isOutage = e instanceof UnavailableException || e instanceof OutcomeUnknownException;
            if (!isOutage || imports.stream().anyMatch(each -> each.isRequired)) {
                throw new FailureAnalyzedException(
                        problem, "Check the cluster, the RheaUser's Secret and the settings under rhea.client.", e);
            }
            log.warn(problem + ". Starting without these properties.");
        }
    }
}
