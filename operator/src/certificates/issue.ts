/**
 * Makes certificate authorities, certificates and signing requests with @peculiar/x509, which is loaded when the first
 * one is made.
 */
import { KeyObject, createPrivateKey, webcrypto } from "node:crypto";
import type * as X509 from "@peculiar/x509";
import { RheaError, type Rng } from "@rhea/common";
import { endorse } from "@rhea/rpc";
import { describe, type Usage } from "./parse.js";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
/** Certificates are valid from a little before now, for clocks that are behind. */
const BACKDATE_MS = 5 * 60_000;
const SERIAL_BYTES = 16;
/** An endorsement outlasts the requested lifetime by this much, which an issuer may take to answer. */
const ENDORSEMENT_SLACK_MS = 86_400_000;

/** Backdating stops at a revocation, which would otherwise cover the new certificate too. */
function notBeforeOf(nowMs: number, revokedBeforeMs = -Infinity): Date {
  return new Date(Math.max(nowMs - BACKDATE_MS, Math.ceil(revokedBeforeMs / 1_000) * 1_000));
}

/** A certificate and its key, in PEM. */
export interface KeyPair {
  readonly certPem: string;
  /** PKCS #8. */
  readonly keyPem: string;
}

let loading: Promise<typeof X509> | undefined;

async function load(): Promise<typeof X509> {
  // In this order: @peculiar/x509 uses tsyringe, which throws on import without the reflect-metadata polyfill.
  loading ??= import("reflect-metadata").then(() => import("@peculiar/x509"));
  return loading;
}

/** Positive, and without leading zeros that a reader may cut. */
function serialNumber(rng: Rng): string {
  const bytes = Buffer.from(rng.bytes(SERIAL_BYTES));
  bytes[0] = 0x40 | ((bytes[0] ?? 0) & 0x3f);
  return bytes.toString("hex");
}

async function newKey(
  algorithm: webcrypto.EcKeyGenParams | webcrypto.RsaHashedKeyGenParams = ALGORITHM,
): Promise<{ pair: webcrypto.CryptoKeyPair; keyPem: string }> {
  const pair = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  return { pair, keyPem: KeyObject.from(pair.privateKey).export({ type: "pkcs8", format: "pem" }) };
}

/** Removes quotes and backslashes, which would break the quoted distinguished name. */
function commonNameOf(name: string): string {
  return `CN="${name.replace(/[\\"]/g, "")}"`;
}

const CURVES: Readonly<Record<string, { readonly namedCurve: string; readonly hash: string }>> = {
  prime256v1: { namedCurve: "P-256", hash: "SHA-256" },
  secp384r1: { namedCurve: "P-384", hash: "SHA-384" },
  secp521r1: { namedCurve: "P-521", hash: "SHA-512" },
};

/** The signature algorithm for a CA's key. A user-provided key may be RSA, or use another curve. */
function algorithmOf({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject) {
  if (type === "rsa") return { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" };
  const curve = CURVES[details?.namedCurve ?? ""];
  if (curve !== undefined) return { name: "ECDSA", ...curve };
  throw new RheaError(
    "INVALID_ARGUMENT",
    `the CA's key is ${type ?? "unknown"}: RSA or ECDSA with P-256, P-384 or P-521 is needed`,
  );
}

/**
 * Makes a self-signed authority. `name` shows in its subject, with a part of the serial number: two authorities never
 * share a subject, unless `isNameExact` makes `name` the whole common name. Valid from 5 minutes before `nowMs` to
 * `validMs` after it.
 */
export async function createCa(options: {
  readonly name: string;
  readonly isNameExact?: boolean;
  readonly revokedBeforeMs?: number | undefined;
  readonly nowMs: number;
  readonly validMs: number;
  readonly rng: Rng;
}): Promise<KeyPair> {
  const { name, nowMs, validMs, rng } = options;
  const x509 = await load();
  const { pair, keyPem } = await newKey();
  const serial = serialNumber(rng);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned(
    {
      serialNumber: serial,
      name: commonNameOf(options.isNameExact === true ? name : `${name} ${serial.slice(0, 8)}`),
      notBefore: notBeforeOf(nowMs, options.revokedBeforeMs),
      notAfter: new Date(nowMs + validMs),
      signingAlgorithm: ALGORITHM,
      keys: pair,
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        await x509.SubjectKeyIdentifierExtension.create(pair.publicKey, false, webcrypto),
      ],
    },
    webcrypto,
  );
  return { certPem: `${certificate.toString("pem")}\n`, keyPem };
}

/** The subject, SANs and usages of a certificate to issue. */
export interface CertificateRequest {
  readonly commonName: string;
  readonly dnsNames: readonly string[];
  readonly ipAddresses?: readonly string[] | undefined;
  /** The URI SAN that names the holder's cluster and role. See `callerUri` in @rhea/common. */
  readonly uri: string;
  /** A further URI SAN, which marks the gateway or names a person. */
  readonly secondUri?: string | undefined;
  readonly usages: Usage;
  /** The holder's certificates from before this Unix time are revoked. It must not be in the future. */
  readonly revokedBeforeMs?: number | undefined;
}

/** Without a URI, the holder has no role in any cluster. */
type Subject = Omit<CertificateRequest, "uri"> & { readonly uri?: string };

/** When a certificate is requested and for how long, and the key that endorses it, if the cluster has one. */
interface Terms {
  readonly nowMs: number;
  readonly validMs: number;
  readonly endorserKeyPem?: string | undefined;
}

interface Signer {
  readonly ca: KeyPair;
  readonly rng: Rng;
}

function urisOf(request: Subject & Terms, publicKey: webcrypto.CryptoKey): string[] {
  const { uri, secondUri, endorserKeyPem, nowMs, validMs } = request;
  if (uri === undefined) return [];
  const uris = secondUri === undefined ? [uri] : [uri, secondUri];
  if (endorserKeyPem === undefined) return uris;
  const period = { fromMs: Math.ceil(nowMs), untilMs: Math.ceil(nowMs + validMs + ENDORSEMENT_SLACK_MS) };
  return [...uris, endorse(createPrivateKey(endorserKeyPem), uri, KeyObject.from(publicKey), period)];
}

function requestedExtensions(
  x509: typeof X509,
  request: Subject & Terms,
  publicKey: webcrypto.CryptoKey,
): X509.Extension[] {
  const { dnsNames, ipAddresses = [], usages } = request;
  const purposes = {
    server: [x509.ExtendedKeyUsage.serverAuth],
    client: [x509.ExtendedKeyUsage.clientAuth],
    both: [x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth],
  }[usages];
  const names = [
    ...dnsNames.map((value) => ({ type: "dns", value }) as const),
    ...ipAddresses.map((value) => ({ type: "ip", value }) as const),
    ...urisOf(request, publicKey).map((value) => ({ type: "url", value }) as const),
  ];
  return [
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(purposes),
    ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
  ];
}

/** The key to generate for a request. `size` is in bits: 256 or 384 for ECDSA, and 2,048 or more for RSA. */
interface KeyType {
  readonly algorithm: "ECDSA" | "RSA";
  readonly size: number;
}

/** Makes a key, and a PKCS #10 request for an issuer to sign. */
export async function createSigningRequest(
  request: Subject & Terms,
  { algorithm, size }: KeyType,
): Promise<{ readonly csrPem: string; readonly keyPem: string }> {
  const x509 = await load();
  const signingAlgorithm =
    algorithm === "RSA"
      ? { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256", modulusLength: size, publicExponent: Uint8Array.of(1, 0, 1) }
      : { name: "ECDSA", namedCurve: `P-${size}`, hash: `SHA-${size}` };
  const { pair, keyPem } = await newKey(signingAlgorithm);
  const csr = await x509.Pkcs10CertificateRequestGenerator.create(
    {
      name: commonNameOf(request.commonName),
      keys: pair,
      signingAlgorithm,
      extensions: requestedExtensions(x509, request, pair.publicKey),
    },
    webcrypto,
  );
  return { csrPem: `${csr.toString("pem")}\n`, keyPem };
}

/**
 * Issues a certificate with a new key. Its validity is capped at the CA's. Throws if the CA cannot be parsed. The
 * certificate must have exactly the requested names and usages, or leaf.ts would have it reissued in every reconcile.
 */
export async function issue(request: Subject & Terms & Signer): Promise<KeyPair> {
  const { pair, keyPem } = await newKey();
  return { certPem: await sign(request, pair.publicKey), keyPem };
}

/** Like {@link issue}, for the key of a PKCS #10 request, of which it uses nothing else. Throws if that is invalid. */
export async function issueForRequest(request: Subject & Terms & Signer, csrPem: string): Promise<string> {
  const csr = new (await load()).Pkcs10CertificateRequest(csrPem);
  if (!(await csr.verify(webcrypto))) throw new RheaError("INVALID_ARGUMENT", "the request is not signed by its key");
  return sign(request, await csr.publicKey.export(webcrypto));
}

async function sign(request: Subject & Terms & Signer, publicKey: webcrypto.CryptoKey): Promise<string> {
  const { ca, commonName, validMs, nowMs, rng } = request;
  const x509 = await load();
  const authority = new x509.X509Certificate(ca.certPem);
  // Tools derive key IDs differently, and OpenSSL rejects a certificate that does not repeat its issuer's.
  const keyId = authority.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const caKey = createPrivateKey(ca.keyPem);
  const signingAlgorithm = algorithmOf(caKey);
  const der = caKey.export({ type: "pkcs8", format: "der" });
  const signingKey = await webcrypto.subtle.importKey("pkcs8", der, signingAlgorithm, false, ["sign"]);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: serialNumber(rng),
      subject: commonNameOf(commonName),
      issuer: authority.subjectName,
      notBefore: notBeforeOf(nowMs, request.revokedBeforeMs),
      notAfter: new Date(Math.min(nowMs + validMs, describe(ca.certPem).notAfterMs)),
      signingAlgorithm,
      publicKey,
      signingKey,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        ...requestedExtensions(x509, request, publicKey),
        await x509.SubjectKeyIdentifierExtension.create(publicKey, false, webcrypto),
        ...(keyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(keyId)]),
      ],
    },
    webcrypto,
  );
  return `${certificate.toString("pem")}\n`;
}
