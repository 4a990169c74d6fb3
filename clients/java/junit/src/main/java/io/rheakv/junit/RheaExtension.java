package io.rheakv.junit;

import io.rheakv.client.RheaClient;
import java.lang.reflect.Method;
import java.util.ArrayList;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Implements {@link EphemeralRhea}. */
final class RheaExtension implements BeforeAllCallback, ParameterResolver {
    private static final Namespace NAMESPACE = Namespace.create(RheaExtension.class);

    @Override
    public void beforeAll(ExtensionContext context) {
        Class<?> owner = ownerOf(context);
        // JUnit closes its store after all afterAll callbacks, and so after Spring's context.
        context.getStore(NAMESPACE).computeIfAbsent(owner, _ -> (AutoCloseable) () -> Clusters.stop(owner));
        context.getStore(NAMESPACE).put(context.getUniqueId(), Clusters.enter(context.getRequiredTestClass(), owner));
        Clusters.of(owner);
    }

    /** Leaves constructors and annotated parameters to Spring, which has a client of its own. */
    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        return (type == RheaClient.class || type == EphemeralCluster.class)
                && parameter.getDeclaringExecutable() instanceof Method
                && parameter.getParameter().getAnnotations().length == 0;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        EphemeralCluster cluster = Clusters.of(ownerOf(context));
        return parameter.getParameter().getType() == RheaClient.class ? cluster.client() : cluster;
    }

    /** A nested class that is inherited runs inside a subclass, which only JUnit knows. */
    private static Class<?> ownerOf(ExtensionContext context) {
        var classes = new ArrayList<>(context.getEnclosingTestClasses());
        classes.add(context.getRequiredTestClass());
        return classes.reversed().stream()
                .filter(type -> AnnotationSupport.isAnnotated(type, EphemeralRhea.class))
                .findFirst()
                .orElseThrow();
    }
}
