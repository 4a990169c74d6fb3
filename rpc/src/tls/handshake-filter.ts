/**
 * Keeps certificates that no trusted CA has signed from OpenSSL. It works on them in one step that cannot be interrupted, and before it asks whether it
 * trusts them: a home-made curve takes it a quarter of a second, a thousand distribution points two. Node has no hook. So the client's first encrypted
 * message is decrypted here too, with the secret that Node tells for debugging (RFC 8446, sections 5.2 and 7.3). This only ever refuses: OpenSSL still
 * verifies what passes.
 */
import { X509Certificate, constants, createDecipheriv, createHmac, verify } from "node:crypto";

/** OpenSSL's work on a hello grows with the square of its length. */
const HELLO = { name: "a hello", type: 1, maxBytes: 8 << 10 } as const;
const CERTIFICATE = { name: "certificates", type: 11, maxBytes: 16 << 10 } as const;
const CHAIN_CERTIFICATES = 6;
/** Up to the certificates. Two hellos and a chain fit into so many of 512 bytes; in records of one byte, a hello alone costs 30 ms. */
const RECORDS = 80;
const DIGESTS = ["sha256", "sha384", "sha512"];
const PEM = { begin: "-----BEGIN CERTIFICATE-----", end: "-----END CERTIFICATE-----" } as const;

const RECORD = { headerBytes: 5, tagBytes: 16, alert: 21, handshake: 22, encrypted: 23, ssl2: 0x80 } as const;
const MESSAGE_HEADER_BYTES = 4;
const EARLY_DATA = 42;
/** OpenSSL compares the lists of a hello with each other: two of 4 KiB take it 100 ms. Real ones have under 200 bytes. */
const LIST_BYTES = 400;
/** Extensions that may be longer, since they hold keys, names or padding: padding, ticket, pre-shared key, cookie, CAs, key share, encrypted hello. */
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
/** By the length of the secret: Node does not tell the suite before the handshake is over. */
const SUITES = {
  32: { cipher: "aes-128-gcm", keyBytes: 16, hash: "sha256" },
  48: { cipher: "aes-256-gcm", keyBytes: 32, hash: "sha384" },
} as const;

/** What a server must be set to, so that the screen reads what OpenSSL reads. */
export const SCREENED_TLS = {
  minVersion: "TLSv1.3",
  // One suite for each hash.
  ciphers: "TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256",
  // Every connection shows a certificate: a ticket would outlive it. The second is SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, for which Node has no name.
  secureOptions: constants.SSL_OP_NO_TICKET + 2 ** 34,
  // Else Node cuts these options to 32 bits.
  honorCipherOrder: false,
} as const;

/** The same with TLS 1.2 allowed, where certificates come unencrypted. Those of a second handshake would not be screened. */
export const FILTERED_TLS_1_2 = {
  ...SCREENED_TLS,
  minVersion: "TLSv1.2",
  // In TLS 1.2, this list also limits the curves of certificates.
  ecdhCurve: "X25519:P-256:P-384",
  ciphers: `${SCREENED_TLS.ciphers}:ECDHE+AESGCM`,
  secureOptions: SCREENED_TLS.secureOptions + constants.SSL_OP_NO_RENEGOTIATION,
} as const;

/** The CAs that must have signed a client's certificates, or a check of these (in DER) that throws. */
export type Trust = readonly X509Certificate[] | ((chain: readonly Buffer[]) => void);

/** Follows one connection up to the message with the certificates. */
export class CertificateScreen {
  #secret: Buffer | undefined;
  /** What has come of the next record, and of the next message. */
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

  /** Takes the next bytes, before TLS gets them. True: the screening is over. Throws if they must not be handed on. */
  isPassedWith(bytes: Buffer): boolean {
    this.#record = Buffer.concat([this.#record, bytes]);
    while (this.#record.length >= RECORD.headerBytes) {
      const end = RECORD.headerBytes + this.#record.readUInt16BE(3);
      if (this.#record.length < end) break;
      if (++this.#records > RECORDS) throw new Error(`a handshake in over ${RECORDS} records`);
      const record = this.#record.subarray(0, end);
      this.#record = this.#record.subarray(end);
      const type = record.readUInt8(0);
      // OpenSSL would read a hello in that format, and find the next record elsewhere than the screen.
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
    // Unless TLS 1.2 was agreed on, OpenSSL ends the connection at these.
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
    nonce.writeUInt8(nonce.readUInt8(11) ^ sequence, 11);
    const decipher = createDecipheriv(cipher, expandLabel(hash, secret, "key", keyBytes), nonce);
    decipher.setAAD(record.subarray(0, RECORD.headerBytes)).setAuthTag(record.subarray(-RECORD.tagBytes));
    return Buffer.concat([decipher.update(record.subarray(RECORD.headerBytes, -RECORD.tagBytes)), decipher.final()]);
  }
}

/** RFC 8446, section 7.1, for as many bytes as the hash has at most. */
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
    // Only where early data is offered does OpenSSL skip records. Such a one could show the screen something harmless.
    if (type === EARLY_DATA) throw new Error("a hello that offers early data");
    if (!LONG_EXTENSIONS.includes(type)) lists.push(body);
  }
  if (lists.some(({ rest }) => rest.length > LIST_BYTES))
    throw new Error(`a hello with a list of over ${LIST_BYTES} bytes`);
}

/** Each certificate must be signed by a trusted CA, or by a CA among the others. */
function checkChain(chain: readonly Buffer[], trusted: readonly X509Certificate[]): void {
  const unproven = new Set(chain);
  if (unproven.size > CHAIN_CERTIFICATES) throw new Error(`a chain of over ${CHAIN_CERTIFICATES} certificates`);
  const signers = [...trusted];
  for (const signer of signers) {
    for (const der of unproven) {
      if (!isSignedBy(der, signer)) continue;
      unproven.delete(der);
      if (unproven.size === 0) return;
      const proven = certificateOf(der);
      if (proven.ca) signers.push(proven);
    }
  }
  if (unproven.size > 0) throw new Error("a certificate that no trusted CA has signed");
}

/** By way of PEM: in other bytes Node would look for a PEM text first. */
export function certificateOf(der: Buffer): X509Certificate {
  return new X509Certificate(`${PEM.begin}\n${der.toString("base64")}\n${PEM.end}\n`);
}

/** The signed bytes name the algorithm, but nothing in them is believed yet: the usual ones are tried. */
export function isSignedBy(der: Buffer, signer: X509Certificate): boolean {
  const { signed, issuer, signature } = partsOf(der);
  if (!issuer.equals(partsOf(signer.raw).subject)) return false;
  const key = signer.publicKey;
  if (key.asymmetricKeyType?.startsWith("ed") === true) return verify(null, signed, key, signature);
  const forms =
    key.asymmetricKeyType === "rsa" ? [{ key }, { key, padding: constants.RSA_PKCS1_PSS_PADDING }] : [{ key }];
  return forms.some((form) => DIGESTS.some((digest) => verify(digest, signed, form, signature)));
}

/** What OpenSSL looks a CA up by: its subject as DER, and its key identifier if it has one. Throws for what is not DER. */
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

/** Takes fields off the front of some bytes. What OpenSSL could read in another way, such as a field without a length, is refused. */
export class Reader {
  rest: Buffer;

  constructor(bytes: Buffer) {
    this.rest = bytes;
  }

  /** A field behind a length of so many bytes. */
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
