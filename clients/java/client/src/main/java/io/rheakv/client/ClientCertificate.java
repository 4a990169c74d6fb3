package io.rheakv.client;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.List;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedKeyManager;
import org.jspecify.annotations.Nullable;

/** Presents one certificate, even if the gateway names other CAs, so that its 401 can say what is wrong. */
final class ClientCertificate extends X509ExtendedKeyManager {
    private static final String ALIAS = "rhea";

    private final List<X509Certificate> chain = new ArrayList<>();
    private final PrivateKey key;

    ClientCertificate(Path certificateFile, Path keyFile) throws IOException, GeneralSecurityException {
        for (Pem block : Pem.read(certificateFile, "CERTIFICATE")) {
            chain.add(block.certificate());
        }
        key = Pem.read(keyFile, "PRIVATE KEY").getFirst().privateKeyOf(chain.getFirst());
    }

    @Override
    public String chooseEngineClientAlias(String[] keyTypes, Principal[] issuers, SSLEngine engine) {
        return ALIAS;
    }

    @Override
    public String chooseClientAlias(String[] keyTypes, Principal[] issuers, Socket socket) {
        return ALIAS;
    }

    @Override
    public String[] getClientAliases(String keyType, Principal[] issuers) {
        return new String[] {ALIAS};
    }

    @Override
    public X509Certificate[] getCertificateChain(String alias) {
        return chain.toArray(X509Certificate[]::new);
    }

    @Override
    public PrivateKey getPrivateKey(String alias) {
        return key;
    }

    @Override
    public @Nullable String chooseServerAlias(String keyType, Principal[] issuers, Socket socket) {
        return null;
    }

    @Override
    public String[] getServerAliases(String keyType, Principal[] issuers) {
        return new String[0];
    }
}
