package io.rheakv.spring;

import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindException;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindingPostProcessor;
import org.springframework.boot.context.properties.ConstructorBound;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.env.AbstractEnvironment;
import org.springframework.core.env.MutablePropertySources;

/** Keeps the environment and the record of each {@link Live} at the last valid configuration. */
final class LiveConfiguration {
    private final ConfigurableApplicationContext context;
    private final MutablePropertySources sources;

    /** Invariant: all were bound from the same sources. Replaced only under this object's lock. */
    private volatile Map<Class<?>, Object> records = Map.of();

    LiveConfiguration(ConfigurableApplicationContext context) {
        this.context = context;
        this.sources = context.getEnvironment().getPropertySources();
    }

    synchronized <T> Live<T> live(Class<T> type) {
        if (!records.containsKey(type)) {
            var all = new HashMap<>(records);
            all.putAll(bind(Set.of(type), List.of()));
            records = all;
        }
        return () -> type.cast(Objects.requireNonNull(records.get(type)));
    }

    /**
     * Puts the sources in force, and returns the names of the properties that have changed.
     *
     * @throws InvalidConfigurationException if a record refuses them; nothing has changed then
     */
    synchronized Set<String> apply(List<ImportSource> next) {
        var changed = new TreeSet<String>();
        for (ImportSource source : next) {
            var old = (ImportSource) Objects.requireNonNull(sources.get(source.getName()));
            Stream.concat(old.getSource().keySet().stream(), source.getSource().keySet().stream())
                    .filter(name -> !Objects.equals(old.getProperty(name), source.getProperty(name)))
                    .forEach(changed::add);
        }
        if (!changed.isEmpty()) {
            var bound = bind(records.keySet(), next);
            next.forEach(source -> sources.replace(source.getName(), source));
            records = bound;
        }
        return Collections.unmodifiableSet(changed);
    }

    /**
     * Binds in a temporary context that has the candidate's properties and the application's beans.
     * Spring Boot thus converts and validates as it does for any other properties bean.
     */
    private Map<Class<?>, Object> bind(Set<Class<?>> types, List<ImportSource> replacements) {
        var candidate = new MutablePropertySources();
        sources.stream()
                .filter(each -> !ConfigurationPropertySources.isAttachedConfigurationPropertySource(each))
                .forEach(candidate::addLast);
        replacements.forEach(source -> candidate.replace(source.getName(), source));
        var environment = new AbstractEnvironment(candidate) {};
        ConfigurationPropertySources.attach(environment);

        try (var binding = new GenericApplicationContext()) {
            binding.setEnvironment(environment);
            binding.setClassLoader(context.getClassLoader());
            var beans = binding.getBeanFactory();
            beans.setParentBeanFactory(context.getBeanFactory());
            beans.setConversionService(context.getBeanFactory().getConversionService());
            binding.registerBean(ConfigurationPropertiesBindHandlerAdvisor.class, () -> RequiredNumbers::new);
            ConfigurationPropertiesBindingPostProcessor.register(binding);
            binding.refresh();
            var bound = new HashMap<Class<?>, Object>();
            types.forEach(type -> bound.put(type, ConstructorBound.from(binding, type.getName(), type)));
            return bound;
        } catch (ConfigurationPropertiesBindException e) {
            throw e.getCause() instanceof BindException cause ? new InvalidConfigurationException(cause) : e;
        }
    }
}
