package io.rheakv.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.security.Signature;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class PemTest {
    private static void openssl(Path folder, String arguments) throws Exception {
        var command = new ProcessBuilder(("openssl " + arguments).split(" ", -1)).directory(folder.toFile());
        assertEquals(
                0,
                command.redirectError(ProcessBuilder.Redirect.DISCARD).start().waitFor(),
                arguments);
    }

    @Test
    void readsKeysInTheFormatsOfOpenSsl(@TempDir Path folder) throws Exception {
        var signatures = Map.of("rsa:2048", "SHA256withRSA", "ec -pkeyopt ec_paramgen_curve:P-384", "SHA256withECDSA");
        for (var type : signatures.entrySet()) {
            openssl(folder, "req -x509 -nodes -subj /CN=a -keyout pkcs8 -out crt -newkey " + type.getKey());
            openssl(folder, "pkey -in pkcs8 -traditional -out traditional");
            for (String format : List.of("pkcs8", "traditional")) {
                var pair = new ClientCertificate(folder.resolve("crt"), folder.resolve(format));
                var signature = Signature.getInstance(type.getValue());
                signature.initSign(pair.getPrivateKey(""));
                byte[] signed = signature.sign();
                signature.initVerify(pair.getCertificateChain("")[0]);
                assertTrue(signature.verify(signed), type + " " + format);
            }
        }
    }
}
