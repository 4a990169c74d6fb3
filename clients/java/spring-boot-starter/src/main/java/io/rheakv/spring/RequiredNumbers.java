package io.rheakv.spring;

import java.util.HashSet;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;

/** Refuses a record whose number has no property. Spring Boot would bind 0, so a deleted key would change a price. */
final class RequiredNumbers extends AbstractBindHandler {
    private final Set<ConfigurationPropertyName> records = new HashSet<>();

    RequiredNumbers(BindHandler parent) {
        super(parent);
    }

    @Override
    public <T> @Nullable Bindable<T> onStart(ConfigurationPropertyName name, Bindable<T> target, BindContext context) {
        if (target.getType().toClass().isRecord()) {
            records.add(name);
        }
        return super.onStart(name, target, context);
    }

    @Override
    public void onFinish(
            ConfigurationPropertyName name, Bindable<?> target, BindContext context, @Nullable Object result)
            throws Exception {
        Class<?> type = target.getType().toClass();
        boolean isRequired = type.isPrimitive()
                && type != boolean.class
                && records.contains(name.getParent())
                && target.getAnnotation(DefaultValue.class) == null;
        if (isRequired && result == null) {
            throw new InvalidConfigurationException(name + " is not set: set it, or give it a @DefaultValue");
        }
        super.onFinish(name, target, context, result);
    }
}
