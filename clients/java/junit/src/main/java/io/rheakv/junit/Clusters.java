package io.rheakv.junit;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.ModifierSupport;

/**
 * The running clusters, by the test class that owns each. They are not in JUnit's store, because
 * Spring cannot reach that, and may need the cluster before the extension is called.
 */
final class Clusters {
    private static final Map<Class<?>, EphemeralCluster> RUNNING = new ConcurrentHashMap<>();
    /** The owner for each test class that JUnit is in. */
    private static final Map<Class<?>, Class<?>> ENTERED = new ConcurrentHashMap<>();

    private Clusters() {}

    /** Tells {@link #ownerOf} that JUnit is in this class, until the result is closed. */
    static AutoCloseable enter(Class<?> testClass, Class<?> owner) {
        ENTERED.put(testClass, owner);
        return () -> ENTERED.remove(testClass);
    }

    /**
     * Finds the test class itself or the nearest enclosing one with {@link EphemeralRhea}, for Spring, which knows only
     * the class. A nested class that is inherited runs inside a subclass of the one that declares it.
     */
    static Optional<Class<?>> ownerOf(Class<?> testClass) {
        if (AnnotationSupport.isAnnotated(testClass, EphemeralRhea.class)) {
            return Optional.of(testClass);
        }
        Class<?> enclosing = testClass.getEnclosingClass();
        if (enclosing == null || ModifierSupport.isStatic(testClass)) {
            return Optional.empty();
        }
        var owners = new HashSet<Class<?>>();
        ENTERED.forEach((entered, owner) -> {
            if (enclosing.isAssignableFrom(entered)) {
                owners.add(owner);
            }
        });
        if (owners.size() > 1) {
            throw new ExtensionConfigurationException("cannot tell Spring which cluster " + testClass.getName()
                    + " has, because it is inherited within each of " + owners + ": run those one after the other");
        }
        return owners.stream().findAny().or(() -> ownerOf(enclosing));
    }

    /** Starts the owner's cluster unless it runs. */
    static EphemeralCluster of(Class<?> owner) {
        return RUNNING.computeIfAbsent(owner, _ -> EphemeralCluster.start(command(owner)));
    }

    static void stop(Class<?> owner) throws IOException, InterruptedException {
        EphemeralCluster cluster = RUNNING.remove(owner);
        if (cluster != null) {
            cluster.stop();
        }
    }

    private static List<String> command(Class<?> owner) {
        var options =
                AnnotationSupport.findAnnotation(owner, EphemeralRhea.class).orElseThrow();
        var command = new ArrayList<>(List.of("rhea", "--ephemeral"));
        if (!options.user().isEmpty()) {
            command.add("--user=" + options.user());
        }
        if (!options.namespace().isEmpty()) {
            command.add("--namespace=" + options.namespace());
        }
        for (String file : options.value()) {
            command.add(file.startsWith("-") ? "./" + file : file);
        }
        return command;
    }
}
