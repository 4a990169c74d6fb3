package io.rheakv.junit;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.springframework.boot.EnvironmentPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Points the starter at a test's cluster. A {@code @DynamicPropertySource} would come after {@code
 * spring.config.import}. Spring Boot's test support makes the test the application's main class.
 */
@Order(Ordered.HIGHEST_PRECEDENCE)
final class SpringSettings implements EnvironmentPostProcessor {
    @Override
    public void postProcessEnvironment(ConfigurableEnvironment environment, SpringApplication application) {
        Optional.<Class<?>>ofNullable(application.getMainApplicationClass())
                .flatMap(Clusters::ownerOf)
                .map(Clusters::of)
                .ifPresent(cluster -> connect(environment, cluster));
    }

    private static void connect(ConfigurableEnvironment environment, EphemeralCluster cluster) {
        // A CI job's own login is for another cluster.
        var variables = new HashMap<>(environment.getSystemEnvironment());
        variables.keySet().removeAll(Set.of("RHEA_TOKEN_FILE", "RHEA_USER"));
        String name = StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
        environment.getPropertySources().replace(name, new SystemEnvironmentPropertySource(name, variables));

        Map<String, Object> settings = Map.of(
                "rhea.client.endpoints", cluster.endpoint(),
                "rhea.client.credentials-dir", cluster.credentialsDir().toString());
        environment.getPropertySources().addFirst(new MapPropertySource("ephemeralRhea", settings));
    }
}
