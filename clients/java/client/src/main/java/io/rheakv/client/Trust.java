package io.rheakv.client;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import org.jspecify.annotations.Nullable;

/**
 * Accepts the servers that a CA file vouches for, by the rule in docs/operating/security.md. The JDK adds the check of
 * the host name, because this is no {@code X509ExtendedTrustManager}.
 */
final class Trust implements X509TrustManager {
    private static final Pattern ISSUER_MARK = Pattern.compile("(?m)^\\s*# rhea: issuer\\s*$");

    /** CAs that must have signed the server's certificate themselves, or null if there are none. */
    private final @Nullable X509TrustManager issuers;
    /** CAs that may also have delegated that, or null if there are none. */
    private final @Nullable X509TrustManager delegating;

    Trust(Path file) throws IOException, GeneralSecurityException {
        var marked = new ArrayList<X509Certificate>();
        var unmarked = new ArrayList<X509Certificate>();
        for (Pem block : Pem.read(file, "CERTIFICATE")) {
            try {
                (ISSUER_MARK.matcher(block.preamble()).find() ? marked : unmarked).add(block.certificate());
            } catch (CertificateException e) { // such as an old root in a system's bundle
                Background.LOG.log(Level.DEBUG, "Skipping a certificate of " + file, e);
            }
        }
        var all = Stream.concat(marked.stream(), unmarked.stream()).toList();
        unmarked.removeIf(ca -> all.stream().anyMatch(other -> signsIntermediate(ca, other)));
        issuers = managerOf(marked);
        delegating = managerOf(unmarked);
    }

    private static boolean signsIntermediate(X509Certificate ca, X509Certificate other) {
        var issuer = other.getIssuerX500Principal();
        if (other.getBasicConstraints() < 0
                || issuer.equals(other.getSubjectX500Principal())
                || !issuer.equals(ca.getSubjectX500Principal())) {
            return false;
        }
        try {
            other.verify(ca.getPublicKey());
            return true;
        } catch (GeneralSecurityException _) {
            return false;
        }
    }

    private static @Nullable X509TrustManager managerOf(List<X509Certificate> cas)
            throws IOException, GeneralSecurityException {
        if (cas.isEmpty()) {
            return null;
        }
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        for (X509Certificate ca : cas) {
            store.setCertificateEntry("ca" + store.size(), ca);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(store);
        return (X509TrustManager) factory.getTrustManagers()[0];
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType) throws CertificateException {
        if (issuers != null) {
            try {
                issuers.checkServerTrusted(Arrays.copyOf(chain, 1), authType);
                return;
            } catch (CertificateException e) {
                if (delegating == null) {
                    throw e;
                }
            }
        }
        if (delegating == null) {
            throw new CertificateException("the CA file has no usable certificate");
        }
        delegating.checkServerTrusted(chain, authType);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType) throws CertificateException {
        throw new CertificateException("a client accepts no connections");
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return Stream.of(issuers, delegating)
                .filter(Objects::nonNull)
                .flatMap(manager -> Stream.of(manager.getAcceptedIssuers()))
                .toArray(X509Certificate[]::new);
    }
}
