/**
 * Looks at a client's certificates before OpenSSL does. It parses and verifies them in one step that cannot be interrupted, and before it asks whether it
 * trusts them: a home-made curve takes it a quarter of a second, a chain of them half a minute. Go bounds keys for this reason (CVE-2023-29409); Node has
 * no hook. So the client's first encrypted message is decrypted here too, with the secret that Node tells for debugging (RFC 8446, sections 5.2 and 7.3).
 */
import { createDecipheriv, createHmac, type CipherGCMTypes } from "node:crypto";

const CHAIN = { certificates: 6, bytes: 16 << 10, records: 48 } as const;
const RSA_BYTES = { modulus: 1 + 8_192 / 8, exponent: 5 } as const;
/** Contents of an AlgorithmIdentifier, in hexadecimal digits: P-256, P-384, P-521, Ed25519, Ed448. */
const CURVES = /^(06072a8648ce3d0201(06082a8648ce3d030107|06052b8104002[23])|06032b657[01])$/;
/** RSA and RSA-PSS, whose parameters cost nothing. */
const RSA = /^06092a864886f70d01010[1a]/;

const RECORD = { headerBytes: 5, tagBytes: 16, handshake: 22, encrypted: 23 } as const;
const MESSAGE = { headerBytes: 4, certificate: 11, finished: 20 } as const;
const DER = { integer: 0x02, bits: 0x03, sequence: 0x30, version: 0xa0 } as const;
/** The cipher suites of TLS 1.3. */
const SUITES = [
  { cipher: "aes-256-gcm", keyBytes: 32, hash: "sha384" },
  { cipher: "aes-128-gcm", keyBytes: 16, hash: "sha256" },
  { cipher: "chacha20-poly1305", keyBytes: 32, hash: "sha256" },
] as const;

/** Follows one connection up to the message with the certificates. */
export class CertificateScreen {
  #secret: Buffer | undefined;
  /** What has come of the next record, and of the first encrypted message. */
  #record = Buffer.alloc(0);
  #message = Buffer.alloc(0);
  #sequence = 0;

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
      const record = this.#record.subarray(0, end);
      this.#record = this.#record.subarray(end);
      if (record[0] === RECORD.encrypted && this.#take(this.#decrypt(record))) return true;
    }
    return false;
  }

  #take(padded: Buffer): boolean {
    const typeAt = padded.findLastIndex((byte) => byte !== 0);
    if (padded[typeAt] !== RECORD.handshake) return false;
    const message = (this.#message = Buffer.concat([this.#message, padded.subarray(0, typeAt)]));
    if (message.length < MESSAGE.headerBytes) return false;
    // A resumed session sends no certificate.
    if (message[0] === MESSAGE.finished) return true;
    const length = message.readUIntBE(1, 3);
    if (message[0] !== MESSAGE.certificate) throw new Error(`handshake message ${message[0]} instead of a certificate`);
    if (length > CHAIN.bytes) throw new Error(`${length} bytes of certificates; at most ${CHAIN.bytes} are allowed`);
    if (message.length < MESSAGE.headerBytes + length) return false;
    checkChain(new Reader(message.subarray(MESSAGE.headerBytes)));
    return true;
  }

  /** Node does not tell the suite before the handshake is over, but only one can fit. */
  #decrypt(record: Buffer): Buffer {
    const [secret, sequence] = [this.#secret, this.#sequence++];
    if (secret === undefined) throw new Error("an encrypted record before the key exchange");
    if (sequence === CHAIN.records) throw new Error(`certificates in over ${CHAIN.records} records`);
    for (const { cipher, keyBytes, hash } of SUITES) {
      const nonce = expandLabel(hash, secret, "iv", 12);
      nonce.writeUInt8(nonce.readUInt8(11) ^ sequence, 11);
      const decipher = createDecipheriv(cipher as CipherGCMTypes, expandLabel(hash, secret, "key", keyBytes), nonce);
      decipher.setAAD(record.subarray(0, RECORD.headerBytes)).setAuthTag(record.subarray(-RECORD.tagBytes));
      try {
        return Buffer.concat([
          decipher.update(record.subarray(RECORD.headerBytes, -RECORD.tagBytes)),
          decipher.final(),
        ]);
      } catch {
        // Another suite, then.
      }
    }
    throw new Error("a record that cannot be decrypted");
  }
}

function expandLabel(hash: string, secret: Buffer, name: string, bytes: number): Buffer {
  const label = Buffer.from(`tls13 ${name}`);
  const info = Buffer.concat([Buffer.of(0, bytes, label.length), label, Buffer.of(0, 1)]);
  return createHmac(hash, secret).update(info).digest().subarray(0, bytes);
}

function checkChain(message: Reader): void {
  message.vector(1);
  const list = message.vector(3);
  for (let count = 1; list.rest.length > 0; count++) {
    if (count > CHAIN.certificates) throw new Error(`a chain of over ${CHAIN.certificates} certificates`);
    checkKey(list.vector(3));
    list.vector(2);
  }
}

/** RFC 5280, section 4.1. */
function checkKey(certificate: Reader): void {
  const signed = certificate.der(DER.sequence).der(DER.sequence);
  if (signed.rest[0] === DER.version) signed.der(DER.version);
  signed.der(DER.integer);
  // The signature's algorithm, issuer, validity, subject.
  for (let i = 0; i < 4; i++) signed.der(DER.sequence);
  const info = signed.der(DER.sequence);
  const algorithm = info.der(DER.sequence).rest.toString("hex");
  if (CURVES.test(algorithm)) return;
  if (!RSA.test(algorithm)) throw new Error("a key that is not RSA, P-256, P-384, P-521, Ed25519 or Ed448");
  const key = new Reader(info.der(DER.bits).rest.subarray(1)).der(DER.sequence);
  const [modulus, exponent] = [key.der(DER.integer).rest, key.der(DER.integer).rest];
  if (modulus.length > RSA_BYTES.modulus || exponent.length > RSA_BYTES.exponent)
    throw new Error("an RSA key of over 8,192 bits, or with an exponent of over 40");
}

/** Takes fields off the front of some bytes. What OpenSSL could read in another way, such as a field without a length, is refused. */
class Reader {
  rest: Buffer;

  constructor(bytes: Buffer) {
    this.rest = bytes;
  }

  /** A field behind a length of so many bytes. */
  vector(lengthBytes: number): Reader {
    return new Reader(this.#take(this.#take(lengthBytes).readUIntBE(0, lengthBytes)));
  }

  der(tag: number): Reader {
    const [found, length = 0] = this.#take(2);
    if (found !== tag || length === 0x80 || length > 0x82) throw new Error("a certificate that is not DER");
    return length < 0x80 ? new Reader(this.#take(length)) : this.vector(length - 0x80);
  }

  #take(count: number): Buffer {
    if (count > this.rest.length) throw new Error("a certificate that ends early");
    const taken = this.rest.subarray(0, count);
    this.rest = this.rest.subarray(count);
    return taken;
  }
}
