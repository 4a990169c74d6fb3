import { X509Certificate } from "node:crypto";
import { readCertificates } from "./authority.js";

/** A keyspace trusts eight CAs of 4 KiB, and the operator needs two during a rotation. */
const MAX = { count: 6, bytes: 4_096 } as const;

/** Converts a RheaKeyspace's `clientCA` from PEM to DER. A string says what is wrong with it. */
export function readClientCas(pem: string | undefined): readonly Uint8Array[] | string {
  const blocks = pem === undefined ? [] : readCertificates(pem);
  if (typeof blocks === "string") return blocks;
  if (blocks.length > MAX.count) return `has ${blocks.length} certificates, and ${MAX.count} are allowed`;
  const certificates = blocks.map((block) => new X509Certificate(block));
  if (certificates.some(({ ca }) => !ca)) return "has a certificate that is not a CA's";
  if (certificates.some(({ raw }) => raw.length > MAX.bytes)) return `has a certificate of over ${MAX.bytes} bytes`;
  return certificates.map(({ raw }) => raw);
}
