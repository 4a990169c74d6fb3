package io.rheakv.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * One block of a PEM file. The JDK's own decoder is a preview in Java 25, and reads neither PKCS #1 nor SEC 1.
 *
 * @param preamble the text between the previous block and this one
 */
record Pem(String preamble, String type, String base64) {
    private static final Pattern BLOCK = Pattern.compile("(?s)(.*?)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \\2-----");

    /** Returns the blocks whose type ends with the suffix. */
    static List<Pem> read(Path file, String suffix) throws IOException {
        String text = new String(Files.readAllBytes(file), UTF_8).replace("\uFEFF", "");
        var blocks = new ArrayList<Pem>();
        for (Matcher block = BLOCK.matcher(text); block.lookingAt(); block.region(block.end(), text.length())) {
            if (block.group(2).endsWith(suffix)) {
                blocks.add(new Pem(block.group(1), block.group(2), block.group(3)));
            }
        }
        if (blocks.isEmpty()) {
            throw new IOException(file + " has no PEM " + suffix.toLowerCase(Locale.ROOT));
        }
        return blocks;
    }

    X509Certificate certificate() throws CertificateException {
        var der = new ByteArrayInputStream(Base64.getMimeDecoder().decode(base64));
        return (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(der);
    }

    /** Reads PKCS #8, and also the PKCS #1 and SEC 1 that cert-manager writes by default. */
    PrivateKey privateKeyOf(X509Certificate certificate) throws GeneralSecurityException {
        byte[] der = Base64.getMimeDecoder().decode(base64);
        if (!type.equals("PRIVATE KEY")) {
            // PKCS #8 is a version, the algorithm as the public key names it, and the key in its own format.
            byte[] publicKey = certificate.getPublicKey().getEncoded();
            int start = publicKey[1] >= 0 ? 2 : 2 + (publicKey[1] & 0x7F);
            byte[] algorithm = Arrays.copyOfRange(publicKey, start, start + 2 + publicKey[start + 1]);
            der = element(0x30, element(0x02, new byte[1]), algorithm, element(0x04, der));
        }
        return KeyFactory.getInstance(certificate.getPublicKey().getAlgorithm())
                .generatePrivate(new PKCS8EncodedKeySpec(der));
    }

    /** Encodes up to 64 KiB in DER. */
    private static byte[] element(int tag, byte[]... parts) {
        int length = Stream.of(parts).mapToInt(part -> part.length).sum();
        var der = new ByteArrayOutputStream();
        der.write(tag);
        if (length > 0xFF) {
            der.write(0x82);
            der.write(length >> 8);
        } else if (length > 0x7F) {
            der.write(0x81);
        }
        der.write(length);
        Stream.of(parts).forEach(der::writeBytes);
        return der.toByteArray();
    }
}
