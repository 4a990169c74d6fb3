package io.rheakv.spring;

import io.micrometer.observation.ObservationRegistry;
import io.rheakv.client.RheaClient;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.InjectionPoint;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.DependencyDescriptor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Scope;
import org.springframework.core.env.ConfigurableEnvironment;

/** The starter's beans. An application's own {@link RheaClient} or {@link LockProvider} replaces the one here. */
@AutoConfiguration
public final class RheaAutoConfiguration {
    private static final String ENABLED = "rhea.enabled";

    @Bean
    LiveConfiguration rheaLiveConfiguration(ConfigurableApplicationContext context) {
        return new LiveConfiguration(context);
    }

    @Bean
    @Scope(BeanDefinition.SCOPE_PROTOTYPE)
    @SuppressWarnings("unchecked")
    <T> Live<T> rheaLive(LiveConfiguration configuration, InjectionPoint point) {
        Class<?> type = ((DependencyDescriptor) point).getResolvableType().resolveGeneric(0);
        if (type == null) {
            throw new IllegalStateException(point + " must name a @ConfigurationProperties record, as in Live<Prices>");
        }
        return configuration.live((Class<T>) type);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnBooleanProperty(name = ENABLED, matchIfMissing = true)
    static final class Connected {
        @Bean
        @ConditionalOnMissingBean
        RheaClient rheaClient(ConfigurableEnvironment environment, ObjectProvider<ObservationRegistry> registry) {
            var builder = RheaProperties.of(environment).builder(environment);
            registry.ifUnique(each -> builder.interceptor(new ObservationInterceptor(each)));
            return builder.build();
        }

        @Bean
        @ConditionalOnMissingBean(LockProvider.class)
        RheaLockProvider rheaLockProvider(RheaClient client) {
            return new RheaLockProvider(client);
        }

        @Bean
        ImportFollower rheaImportFollower(
                RheaClient client, LiveConfiguration configuration, ConfigurableApplicationContext context) {
            return new ImportFollower(client, configuration, context);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnBooleanProperty(name = ENABLED, matchIfMissing = true)
    @ConditionalOnClass(HealthIndicator.class)
    @ConditionalOnEnabledHealthIndicator("rhea")
    static final class Monitored {
        @Bean
        HealthIndicator rheaHealthIndicator(ImportFollower follower) {
            return new ConfigurationHealthIndicator(follower);
        }
    }
}
