import { X509Certificate } from "node:crypto";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";

/** A new CA as a keyspace's `clientCas`, and a client's certificate from it. */
export async function newTenantCa(name: string, commonName = "root") {
  const validity = { nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng };
  const ca = await createCa({ name, isNameExact: true, ...validity });
  const { certPem, keyPem } = await issue({ ca, commonName, dnsNames: [], usages: "client", ...validity });
  const client = { cert: Buffer.from(certPem), key: Buffer.from(keyPem) };
  return { clientCas: { certificates: [new X509Certificate(ca.certPem).raw] }, client };
}
