/** Certificates made by hand, with any issuer and extensions. Tests only. */
import { X509Certificate, generateKeyPairSync, sign, type KeyObject } from "node:crypto";

function der(tag: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part, "hex") : part)));
  const { length } = body;
  return Buffer.concat([Buffer.from(length < 128 ? [tag, length] : [tag, 0x82, length >> 8, length & 255]), body]);
}

export interface Holder {
  readonly name: string;
  readonly keys: { readonly publicKey: KeyObject; readonly privateKey: KeyObject };
  readonly digest?: string;
  readonly padding?: number;
  /** Its certificate expires as this year begins: 2010 to 2049, the default. */
  readonly year?: number;
}

export const holder = (name: string): Holder => ({ name, keys: generateKeyPairSync("ed25519") });
/** One critical extension, by its OID and the content of its sequence, in hex. */
export const onlyExtension = (oid: string, content: string): Buffer =>
  der(0xa3, der(0x30, der(0x30, der(0x06, oid), "0101ff", der(0x04, der(0x30, content)))));
const IS_CA = onlyExtension("551d13", "0101ff");

/** As PEM. It always names Ed25519 as its algorithm, which only OpenSSL's verification would mind. */
export function certificate(subject: Holder, issuer: Holder, extensions = IS_CA): string {
  const nameOf = ({ name }: Holder) => der(0x30, der(0x31, der(0x30, "0603550403", der(0x0c, Buffer.from(name)))));
  const [algorithm, time] = [
    der(0x30, "06032b6570"),
    der(0x17, Buffer.from(`${(subject.year ?? 2049) % 100}0101000000Z`)),
  ];
  const key = subject.keys.publicKey.export({ type: "spki", format: "der" });
  const names = [nameOf(issuer), der(0x30, time, time), nameOf(subject)];
  const signed = der(0x30, "a003020102020101", algorithm, ...names, key, extensions);
  const signature = sign(issuer.digest, signed, { key: issuer.keys.privateKey, padding: issuer.padding });
  return new X509Certificate(der(0x30, signed, algorithm, der(0x03, "00", signature))).toString();
}
