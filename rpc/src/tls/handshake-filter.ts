/**
 * Filters a client's TLS handshake before OpenSSL parses it, against denial of service. OpenSSL processes certificates
 * synchronously and before checking trust: a custom curve blocks it for 250 ms, and a thousand CRL distribution points
 * for 2 s. Node has no hook there, so this decrypts the client's Certificate message itself, with the secret from the
 * "keylog" event (RFC 8446, sections 5.2 and 7.3). It can only reject: OpenSSL still verifies whatever passes.
 */
import { X509Certificate, constants, createDecipheriv, createHmac, verify } from "node:crypto";

/** OpenSSL's work on a hello grows with the square of its length. */
const HELLO = { name: "a hello", type: 1, maxBytes: 8 << 10 } as const;
const CERTIFICATE = { name: "certificates", type: 11, maxBytes: 16 << 10 } as const;
/** The longest chain that a client may present. */
export const CHAIN_CERTIFICATES = 6;
/**
 * Records allowed up to the Certificate message: enough for two hellos and a chain at 512 bytes each. A hello in
 * one-byte records costs 30 ms.
 */
const RECORDS = 80;
const DIGESTS = ["sha256", "sha384", "sha512"];
const PEM = { begin: "-----BEGIN CERTIFICATE-----", end: "-----END CERTIFICATE-----" } as const;

const RECORD = { headerBytes: 5, tagBytes: 16, alert: 21, handshake: 22, encrypted: 23, ssl2: 0x80 } as const;
const MESSAGE_HEADER_BYTES = 4;
const EARLY_DATA = 42;
/**
 * OpenSSL compares the lists of a hello with each other: two of 4 KiB take it 100 ms. Real ones have under 200 bytes.
 */
const LIST_BYTES = 400;
/**
 * Extensions that may be longer, since they hold keys, names or padding: padding, ticket, pre-shared key, cookie, CAs,
 * key share, encrypted hello.
 */
const LONG_EXTENSIONS = [21, 35, 41, 44, 47, 51, 0xfe0d];
export const DER = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  sequence: 0x30,
  version: 0xa0,
  extensions: 0xa3,
} as const;
const SUBJECT_KEY_ID = Buffer.from("551d0e", "hex");
/** Keyed by the secret's length, because Node reports the cipher suite only after the handshake. */
const SUITES = {
  32: { cipher: "aes-128-gcm", keyBytes: 16, hash: "sha256" },
  48: { cipher: "aes-256-gcm", keyBytes: 32, hash: "sha384" },
} as const;

/** Server options that the filter requires in order to read the same bytes as OpenSSL. */
export const FILTERED_TLS = {
  minVersion: "TLSv1.3",
  // One suite for each hash.
  ciphers: "TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256",
  // No session tickets, which would outlive the certificate. 2^34 is SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, which Node
  // does not export.
  secureOptions: constants.SSL_OP_NO_TICKET + 2 ** 34,
  // Otherwise Node truncates secureOptions to 32 bits.
  honorCipherOrder: false,
} as const;

/**
 * Also allows TLS 1.2, where certificates are sent unencrypted. Renegotiation is off, since it would bypass the filter.
 */
export const FILTERED_TLS_1_2 = {
  ...FILTERED_TLS,
  minVersion: "TLSv1.2",
  // In TLS 1.2, this list also limits the curves of certificates.
  ecdhCurve: "X25519:P-256:P-384",
  ciphers: `${FILTERED_TLS.ciphers}:ECDHE+AESGCM`,
  secureOptions: FILTERED_TLS.secureOptions + constants.SSL_OP_NO_RENEGOTIATION,
} as const;

/** The CAs that must have signed a client's certificates, or a check of these (in DER) that throws. */
export type Trust = readonly X509Certificate[] | ((chain: readonly Buffer[]) => void);

/** Parses one connection up to and including the Certificate message. */
export class HandshakeFilter {
  #secret: Buffer | undefined;
  /** The incomplete record and handshake message received so far. */
  #record = Buffer.alloc(0);
  #message = Buffer.alloc(0);
  #records = 0;
  #sequence = 0;
  readonly #trusted: Trust;

  constructor(trusted: Trust) {
    this.#trusted = trusted;
  }

  /** Takes a line of the server's "keylog" event. It comes before the client can know the secret. */
  onKeyLog(line: Buffer): void {
    const [label, , secret = ""] = line.toString().trim().split(" ");
    if (label === "CLIENT_HANDSHAKE_TRAFFIC_SECRET") this.#secret = Buffer.from(secret, "hex");
  }

  /**
   * Inspects bytes before TLS receives them. Returns true once the certificates have passed, and throws to reject the
   * connection.
   */
  inspect(bytes: Buffer): boolean {
    this.#record = Buffer.concat([this.#record, bytes]);
    while (this.#record.length >= RECORD.headerBytes) {
      const end = RECORD.headerBytes + this.#record.readUInt16BE(3);
      if (this.#record.length < end) break;
      if (++this.#records > RECORDS) throw new Error(`a handshake in over ${RECORDS} records`);
      const record = this.#record.subarray(0, end);
      this.#record = this.#record.subarray(end);
      const type = record.readUInt8(0);
      // OpenSSL would accept an SSL 2 hello, and then disagree with the filter about where the next record starts.
      if (type >= RECORD.ssl2) throw new Error("a record of SSL 2");
      if (type === RECORD.handshake && this.#takePlain(record.subarray(RECORD.headerBytes))) return true;
      if (type === RECORD.encrypted && this.#takeEncrypted(this.#decrypt(record))) return true;
    }
    return false;
  }

  #takeEncrypted(padded: Buffer): boolean {
    const typeAt = padded.findLastIndex((byte) => byte !== 0);
    if (padded[typeAt] === RECORD.alert) return false;
    if (padded[typeAt] !== RECORD.handshake) throw new Error("a record that is no part of a handshake");
    return this.#takeCertificates(padded.subarray(0, typeAt), "1.3");
  }

  #takeCertificates(bytes: Buffer, version: "1.2" | "1.3"): boolean {
    const body = this.#collect(bytes, CERTIFICATE);
    if (body === undefined) return false;
    const chain: Buffer[] = [];
    if (version === "1.3") body.vector(1);
    for (const list = body.vector(3); list.rest.length > 0;) {
      chain.push(list.vector(3).rest);
      if (version === "1.3") list.vector(2);
    }
    if (typeof this.#trusted === "function") this.#trusted(chain);
    else checkChain(chain, this.#trusted);
    return true;
  }

  #takePlain(bytes: Buffer): boolean {
    if (this.#secret !== undefined) throw new Error("a plain record after the key exchange");
    // An unencrypted Certificate message implies TLS 1.2. With any other version, OpenSSL ends the connection.
    if ((this.#message[0] ?? bytes[0]) === CERTIFICATE.type) return this.#takeCertificates(bytes, "1.2");
    const body = this.#collect(bytes, HELLO);
    if (body === undefined) return false;
    if (this.#message.length > 0) throw new Error("bytes behind a hello");
    checkHello(body);
    return false;
  }

  /** Returns the message's body when it is whole. */
  #collect(bytes: Buffer, { name, type, maxBytes }: typeof HELLO | typeof CERTIFICATE): Reader | undefined {
    const message = (this.#message = Buffer.concat([this.#message, bytes]));
    if (message.length < MESSAGE_HEADER_BYTES) return undefined;
    const length = message.readUIntBE(1, 3);
    if (message[0] !== type) throw new Error(`handshake message ${message[0]} instead of ${name}`);
    if (length > maxBytes) throw new Error(`${length} bytes of ${name}; at most ${maxBytes} are allowed`);
    if (message.length < MESSAGE_HEADER_BYTES + length) return undefined;
    this.#message = message.subarray(MESSAGE_HEADER_BYTES + length);
    return new Reader(message.subarray(MESSAGE_HEADER_BYTES));
  }

  #decrypt(record: Buffer): Buffer {
    const [secret, sequence] = [this.#secret, this.#sequence++];
    if (secret === undefined) throw new Error("an encrypted record before the key exchange");
    if (sequence === 0 && this.#message.length > 0) throw new Error("an encrypted record within a hello");
    const { cipher, keyBytes, hash } = SUITES[secret.length === 48 ? 48 : 32];
    const nonce = expandLabel(hash, secret, "iv", 12);
    // The sequence number fits the nonce's last byte, because `RECORDS` is below 256.
    nonce.writeUInt8(nonce.readUInt8(11) ^ sequence, 11);
    const decipher = createDecipheriv(cipher, expandLabel(hash, secret, "key", keyBytes), nonce);
    decipher.setAAD(record.subarray(0, RECORD.headerBytes)).setAuthTag(record.subarray(-RECORD.tagBytes));
    return Buffer.concat([decipher.update(record.subarray(RECORD.headerBytes, -RECORD.tagBytes)), decipher.final()]);
  }
}

/** HKDF-Expand-Label (RFC 8446, section 7.1), for outputs no longer than the hash. */
export function expandLabel(hash: string, secret: Buffer, name: string, bytes: number): Buffer {
  const label = Buffer.from(`tls13 ${name}`);
  const info = Buffer.concat([Buffer.of(0, bytes, label.length), label, Buffer.of(0, 1)]);
  return createHmac(hash, secret).update(info).digest().subarray(0, bytes);
}

function checkHello(hello: Reader): void {
  // Version and random; session, suites and compression.
  hello.take(2 + 32);
  const lists = [1, 2, 1].map((lengthBytes) => hello.vector(lengthBytes));
  for (const extensions = hello.vector(2); extensions.rest.length > 0;) {
    const [type, body] = [extensions.take(2).readUInt16BE(), extensions.vector(2)];
    // With early data OpenSSL skips records, so a client could show the filter a decoy.
    if (type === EARLY_DATA) throw new Error("a hello that offers early data");
    if (!LONG_EXTENSIONS.includes(type)) lists.push(body);
  }
  if (lists.some(({ rest }) => rest.length > LIST_BYTES))
    throw new Error(`a hello with a list of over ${LIST_BYTES} bytes`);
}

/** Each certificate must be a trusted CA, or be signed by one or by a CA among the others. */
function checkChain(chain: readonly Buffer[], trusted: readonly X509Certificate[]): void {
  const unverified = new Set(chain);
  if (unverified.size > CHAIN_CERTIFICATES) throw new Error(`a chain of over ${CHAIN_CERTIFICATES} certificates`);
  for (const der of unverified) if (trusted.some(({ raw }) => raw.equals(der))) unverified.delete(der);
  const signers = [...trusted];
  for (const signer of signers) {
    for (const der of unverified) {
      if (!isSignedBy(der, signer)) continue;
      unverified.delete(der);
      if (unverified.size === 0) return;
      const verified = certificateOf(der);
      if (verified.ca) signers.push(verified);
    }
  }
  if (unverified.size > 0) throw new Error("a certificate that no trusted CA has signed");
}

/** Converts to PEM first, because Node would prefer a PEM block embedded in the DER bytes. */
export function certificateOf(der: Buffer): X509Certificate {
  return new X509Certificate(`${PEM.begin}\n${der.toString("base64")}\n${PEM.end}\n`);
}

/** Tries the common algorithms, because the one that the certificate declares is not yet trusted. */
export function isSignedBy(der: Buffer, signer: X509Certificate): boolean {
  const { signed, issuer, signature } = partsOf(der);
  if (!issuer.equals(partsOf(signer.raw).subject)) return false;
  const key = signer.publicKey;
  if (key.asymmetricKeyType?.startsWith("ed") === true) return verify(null, signed, key, signature);
  const forms =
    key.asymmetricKeyType === "rsa" ? [{ key }, { key, padding: constants.RSA_PKCS1_PSS_PADDING }] : [{ key }];
  return forms.some((form) => DIGESTS.some((digest) => verify(digest, signed, form, signature)));
}

/**
 * What OpenSSL looks a CA up by: its subject as DER, and its key identifier if it has one. Throws for what is not DER.
 */
export function lookupKeysOf({ raw }: X509Certificate): { readonly subject: Buffer; readonly keyId?: Buffer } {
  const { subject, afterSubject } = partsOf(raw);
  const fields = new Reader(afterSubject);
  fields.der(DER.sequence);
  const extensions = fields.rest[0] === DER.extensions ? fields.der(DER.extensions).der(DER.sequence) : undefined;
  while (extensions !== undefined && extensions.rest.length > 0) {
    const extension = extensions.der(DER.sequence);
    if (!extension.der(DER.oid).rest.equals(SUBJECT_KEY_ID)) continue;
    return { subject, keyId: extension.der(DER.octets).der(DER.octets).rest };
  }
  return { subject };
}

/** RFC 5280, section 4.1. */
export function partsOf(
  der: Buffer,
): Readonly<Record<"signed" | "issuer" | "subject" | "afterSubject" | "signature", Buffer>> {
  const certificate = new Reader(der).der(DER.sequence);
  const all = certificate.rest;
  const fields = certificate.der(DER.sequence);
  const signed = all.subarray(0, all.length - certificate.rest.length);
  if (fields.rest[0] === DER.version) fields.der(DER.version);
  fields.der(DER.integer);
  const next = () => fields.der(DER.sequence).rest;
  const [, issuer, , subject] = [next(), next(), next(), next()];
  certificate.der(DER.sequence);
  return { signed, issuer, subject, afterSubject: fields.rest, signature: certificate.der(DER.bits).rest.subarray(1) };
}

/**
 * A strict reader of TLS and DER fields. It rejects encodings that OpenSSL might interpret differently, such as
 * indefinite lengths.
 */
export class Reader {
  rest: Buffer;

  constructor(bytes: Buffer) {
    this.rest = bytes;
  }

  /** Reads a length-prefixed field. */
  vector(lengthBytes: number): Reader {
    return new Reader(this.take(this.take(lengthBytes).readUIntBE(0, lengthBytes)));
  }

  der(tag: number): Reader {
    const [found, length = 0] = this.take(2);
    if (found !== tag || length === 0x80 || length > 0x82) throw new Error("a certificate that is not DER");
    return length < 0x80 ? new Reader(this.take(length)) : this.vector(length - 0x80);
  }

  take(count: number): Buffer {
    if (count > this.rest.length) throw new Error("a field that ends early");
    const taken = this.rest.subarray(0, count);
    this.rest = this.rest.subarray(count);
    return taken;
  }
}
