/**
 * Verifies a certificate as its peers will. Node exposes OpenSSL's path validation only through TLS, so this runs a
 * handshake in memory.
 */
import { duplexPair } from "node:stream";
import { connect, createServer } from "node:tls";
import { RheaError } from "@rhea/common";
import type { KeyPair } from "./issue.js";

/** OpenSSL reads the system's clock. The planner checks dates against the injected one. */
const DATE_ERRORS = ["CERT_NOT_YET_VALID", "CERT_HAS_EXPIRED"];

/**
 * Returns why a peer that trusts `caPem` would reject the certificate, or undefined. This covers signatures, key sizes,
 * path lengths, name constraints and key usages. `roles` lists the sides of a connection on which the certificate must
 * be valid.
 */
export async function verificationError(
  { certPem, keyPem }: KeyPair,
  caPem: string,
  roles: readonly ("server" | "client")[],
): Promise<string | undefined> {
  const [near, far] = duplexPair();
  const options = { ca: caPem, cert: certPem, key: keyPem, rejectUnauthorized: false };
  try {
    const errors = await new Promise<Record<"server" | "client", unknown>>((resolve, reject) => {
      const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on("error", reject);
      createServer({ ...options, requestCert: true, minVersion: "TLSv1.3" }, (accepted) => {
        accepted.on("error", reject);
        resolve({ server: client.authorizationError, client: accepted.authorizationError });
      })
        .on("tlsClientError", reject)
        .emit("connection", far);
    });
    const codes = roles.map((role) => errors[role]).filter((code) => typeof code === "string");
    const code = codes.find((each) => !DATE_ERRORS.includes(each));
    // Node has no code for these errors of OpenSSL.
    return code === "UNSPECIFIED" ? "a CA has name constraints that exclude it, or an unsupported extension" : code;
  } catch (error) {
    return RheaError.from(error).message;
  } finally {
    near.destroy();
    far.destroy();
  }
}
