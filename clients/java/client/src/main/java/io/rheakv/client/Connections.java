package io.rheakv.client;

import java.io.IOException;
import java.net.http.HttpClient;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import org.jspecify.annotations.Nullable;

/**
 * A pool of connections, which is an {@link HttpClient}. It starts a new one when the TLS files change, because a
 * gateway knows a connection by its handshake, and the JDK resumes TLS sessions without checking them again.
 */
final class Connections {
    private record Tls(SSLContext context, List<?> fileStamps) {}

    private record Pool(HttpClient client, Tls tls) {}

    private final Path directory;
    private final boolean usesTls;
    /** Also those that were replaced, and still have requests. */
    private final List<HttpClient> clients = new ArrayList<>();

    private volatile @Nullable Pool current;
    private volatile long generation;
    private @Nullable Tls lastTls;
    private boolean isClosed;

    Connections(Settings settings) {
        directory = settings.directory();
        usesTls = settings.endpoints().stream().anyMatch(Settings::isSecure);
    }

    HttpClient client() throws IOException {
        List<?> stamps = usesTls ? List.of(stamp("ca.crt"), stamp("tls.crt"), stamp("tls.key")) : List.of();
        Pool pool = current;
        return pool != null && pool.tls.fileStamps.equals(stamps) ? pool.client : open(stamps);
    }

    private List<?> stamp(String name) throws IOException {
        Path file = directory.resolve(name);
        if (!Files.exists(file)) {
            return List.of();
        }
        var attributes = Files.readAttributes(file, BasicFileAttributes.class);
        return Arrays.asList(attributes.fileKey(), attributes.lastModifiedTime(), attributes.size());
    }

    private synchronized HttpClient open(List<?> stamps) throws IOException {
        if (isClosed) {
            throw new IOException("the client is closed");
        }
        Pool pool = current;
        if (pool != null && pool.tls.fileStamps.equals(stamps)) {
            return pool.client;
        }
        Tls tls = lastTls != null && lastTls.fileStamps.equals(stamps) ? lastTls : new Tls(readTls(), stamps);
        lastTls = tls;
        HttpClient client = HttpClient.newBuilder()
                .version(HttpClient.Version.HTTP_1_1)
                .proxy(HttpClient.Builder.NO_PROXY)
                .connectTimeout(Duration.ofSeconds(5))
                .sslContext(tls.context)
                // Responses are read on the selector's thread, which saves a context switch. No receiver blocks.
                .executor(Runnable::run)
                .build();
        retire();
        clients.add(client);
        current = new Pool(client, tls);
        return client;
    }

    private SSLContext readTls() throws IOException {
        Path ca = directory.resolve("ca.crt");
        Path certificate = directory.resolve("tls.crt");
        try {
            KeyManager[] keys = usesTls && Files.exists(certificate)
                    ? new KeyManager[] {new ClientCertificate(certificate, directory.resolve("tls.key"))}
                    : null;
            TrustManager[] trust = new TrustManager[0];
            if (usesTls) {
                trust = Files.exists(ca) ? new TrustManager[] {new Trust(ca)} : null; // null: the JVM's CAs
            }
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(keys, trust, null);
            return context;
        } catch (GeneralSecurityException | IllegalArgumentException e) {
            // Without the cause, which would pass for a gateway that is not trusted.
            throw new IOException("cannot use the TLS files in " + directory + ": " + e);
        }
    }

    /** Counts the calls of {@link #replace} that had an effect. */
    long generation() {
        return generation;
    }

    /**
     * Makes the next request take a new connection, once for all the requests that have failed in one generation. Those
     * under way go on.
     */
    synchronized void replace(long failed) {
        if (generation == failed) {
            generation = failed + 1;
            retire();
        }
    }

    private void retire() {
        Pool pool = current;
        current = null;
        if (pool != null) {
            pool.client.shutdown();
        }
        clients.removeIf(HttpClient::isTerminated);
    }

    void close() {
        List<HttpClient> open;
        synchronized (this) {
            isClosed = true;
            current = null;
            open = List.copyOf(clients);
        }
        open.forEach(HttpClient::shutdownNow);
    }
}
