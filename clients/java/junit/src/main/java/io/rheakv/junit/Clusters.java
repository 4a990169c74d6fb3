package io.rheakv.junit;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.ModifierSupport;

/**
 * The running clusters, by the test class that owns each. They are not in JUnit's store, because
 * Spring cannot reach that, and may need the cluster before the extension is called.
 */
final class Clusters {
    private static final Map<Class<?>, EphemeralCluster> RUNNING = new ConcurrentHashMap<>();

    private Clusters() {}

    /** Finds the test class itself or the nearest enclosing one with {@link EphemeralRhea}. */
    static Optional<Class<?>> ownerOf(Class<?> testClass) {
        if (AnnotationSupport.isAnnotated(testClass, EphemeralRhea.class)) {
            return Optional.of(testClass);
        }
        Class<?> enclosing = testClass.getEnclosingClass();
        return enclosing == null || ModifierSupport.isStatic(testClass) ? Optional.empty() : ownerOf(enclosing);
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
