package io.rheakv.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.rheakv.client.RheaClient;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;

/**
 * A running {@code rhea --ephemeral}. That program stops and deletes its data when its standard
 * input closes, which also happens if this JVM is killed.
 */
public final class EphemeralCluster {
    private static final String CREDENTIALS_DIR = "RHEA_CREDENTIALS_DIR";
    private static final String ENDPOINTS = "RHEA_ENDPOINTS";
    private static final Duration STOP_TIMEOUT = Duration.ofMinutes(1);

    private final Process process;
    private final Map<String, String> variables;
    private final RheaClient client;

    private EphemeralCluster(Process process, Map<String, String> variables) {
        this.process = process;
        this.variables = Map.copyOf(variables);
        this.client = RheaClient.builder().environment(variables).build();
    }

    /** Returns once the cluster is ready. The program itself limits how long that can take. */
    static EphemeralCluster start(List<String> command) {
        Process process;
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException e) {
            throw new ExtensionConfigurationException(
                    e.getMessage() + ": install Rhea's commands, and put them on the PATH", e);
        }
        var errors = new ConcurrentLinkedQueue<String>();
        Thread reader = Thread.ofPlatform()
                .daemon()
                .name("rhea-stderr")
                .start(() -> process.errorReader(UTF_8).lines().forEach(errors::add));
        try {
            var variables = new HashMap<String, String>();
            for (String line; (line = process.inputReader(UTF_8).readLine()) != null; ) {
                String[] pair = line.split("=", 2);
                if (pair.length == 2) {
                    variables.put(pair[0], pair[1]);
                }
                if (variables.containsKey(CREDENTIALS_DIR) && variables.containsKey(ENDPOINTS)) {
                    return new EphemeralCluster(process, variables);
                }
            }
            reader.join(STOP_TIMEOUT);
            throw new ExtensionConfigurationException(String.join(" ", command) + " exited with code "
                    + process.waitFor() + ":\n" + String.join("\n", errors));
        } catch (RuntimeException e) {
            process.destroy();
            throw e;
        } catch (IOException | InterruptedException e) {
            process.destroy();
            if (e instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            throw new ExtensionConfigurationException("could not wait for rhea to start", e);
        }
    }

    /** Returns a client with the rights of the chosen RheaUser. The extension closes it. */
    public RheaClient client() {
        return client;
    }

    /** Returns the chosen RheaUser's folder. Those of the others, {@code NAME.NAMESPACE}, are beside it. */
    public Path credentialsDir() {
        return Path.of(Objects.requireNonNull(variables.get(CREDENTIALS_DIR)));
    }

    /** Returns the gateway's URL. */
    public String endpoint() {
        return Objects.requireNonNull(variables.get(ENDPOINTS)).split(",", 2)[0];
    }

    /** Returns the environment variables with which a child process finds this cluster. */
    public Map<String, String> variables() {
        return variables;
    }

    /** Returns once the processes and the data are gone. */
    void stop() throws IOException, InterruptedException {
        client.close();
        process.getOutputStream().close();
        if (!process.waitFor(STOP_TIMEOUT)) {
            process.destroyForcibly(); // Its watchdog removes the servers and the data.
        }
    }
}
