import { X509Certificate } from "node:crypto";
import { RheaError } from "@rhea/common";
import { checkChainLimits } from "@rhea/rpc";
import { readCertificates } from "./ca-bundle.js";

/** A keyspace trusts eight CAs, and the operator needs two during a rotation. */
const MAX_CAS = 6;

/** Converts a RheaKeyspace's `clientCA` from PEM to DER. A string says what is wrong with it. */
export function readClientCas(pem: string | undefined): readonly Uint8Array[] | string {
  const blocks = pem === undefined ? [] : readCertificates(pem);
  if (typeof blocks === "string") return blocks;
  if (blocks.length > MAX_CAS) return `has ${blocks.length} certificates, and ${MAX_CAS} are allowed`;
  const certificates = blocks.map((block) => new X509Certificate(block));
  if (certificates.some(({ ca }) => !ca)) return "has a certificate that is not a CA's";
  try {
    for (const { raw } of certificates) checkChainLimits([raw]);
  } catch (thrown) {
    return `has a certificate that the stores cannot use: ${RheaError.from(thrown).message}`;
  }
  return certificates.map(({ raw }) => raw);
}
