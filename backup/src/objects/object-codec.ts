/** The stored form of an object: a header, the payload (gzipped if that helps), and a CRC-32 or an AES-256-GCM tag. */
import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import { constants, gunzipSync, gzipSync, type ZlibOptions } from "node:zlib";
import { RheaError, asBuffer, crc32, type Rng } from "@rhea/common";
import type { EncryptionKey } from "./encryption-keys.js";
import { HEADER_BYTES, SALT_BYTES, corruptObject, decodeHeader, encodeHeader } from "./object-header.js";

export interface ObjectCodec {
  /** The id of the encryption key, if any. */
  readonly keyId?: string | undefined;
  encode(name: string, plain: Uint8Array): Promise<Buffer>;
  /**
   * The result may share memory with `stored`. Throws CORRUPTION (truncated, altered or renamed), VERSION_UNSUPPORTED
   * (a newer format) or INVALID_CONFIG (a wrong or missing key, or an unencrypted object although a key was given).
   */
  decode(name: string, stored: Uint8Array): Promise<Buffer>;
}

type ZlibFunction = (input: Uint8Array, options: ZlibOptions) => Buffer | Promise<Buffer>;

export interface ObjectCodecOptions {
  /** The first key encrypts, and all decrypt. Outside tests, `rng` must be cryptographically secure. */
  readonly encryption?: { readonly keys: readonly EncryptionKey[]; readonly rng: Pick<Rng, "bytes"> };
  /** Defaults to the synchronous functions, as the simulator needs. */
  readonly zlib?: { readonly gzip: ZlibFunction; readonly gunzip: ZlibFunction };
}

const CRC_BYTES = 4;
const TAG_BYTES = 16;
/** A constant nonce is safe, because each object is encrypted with its own derived key. */
const NONCE = Buffer.alloc(12);
const SAMPLES = 8;
const SAMPLE_BYTES = 4096;
const MAX_COMPRESSED_RATIO = 0.9;

/** Large output chunks save round trips to the thread pool. */
function chunkSize(plainBytes: number): number {
  return Math.min(plainBytes + constants.Z_MIN_CHUNK, 16 << 20);
}

/**
 * Picks a zlib strategy from samples of a large input, or undefined if they do not compress. The search for matches is
 * slowest where it finds none, as in ciphertext or base64, so it is skipped if Huffman coding alone does as well.
 */
async function chooseStrategy(plain: Uint8Array, gzip: ZlibFunction): Promise<number | undefined> {
  const { Z_BEST_SPEED: level, Z_DEFAULT_STRATEGY, Z_HUFFMAN_ONLY } = constants;
  const stride = Math.floor(plain.length / SAMPLES);
  if (stride < 4 * SAMPLE_BYTES) return Z_DEFAULT_STRATEGY;
  const sample = Buffer.concat(
    Array.from({ length: SAMPLES }, (_, i) => plain.subarray(i * stride, i * stride + SAMPLE_BYTES)),
  );
  const withMatches = await gzip(sample, { level });
  if (withMatches.length >= sample.length * MAX_COMPRESSED_RATIO) return undefined;
  const withoutMatches = await gzip(sample, { level, strategy: Z_HUFFMAN_ONLY });
  return withMatches.length < withoutMatches.length * MAX_COMPRESSED_RATIO ? Z_DEFAULT_STRATEGY : Z_HUFFMAN_ONLY;
}

/** Undefined if compression saves too little. */
async function compress(plain: Uint8Array, gzip: ZlibFunction): Promise<Buffer | undefined> {
  const strategy = await chooseStrategy(plain, gzip);
  if (strategy === undefined) return undefined;
  const compressed = await gzip(plain, {
    level: constants.Z_BEST_SPEED,
    strategy,
    chunkSize: chunkSize(plain.length >>> 2),
  });
  return compressed.length < plain.length * MAX_COMPRESSED_RATIO ? compressed : undefined;
}

function checksum(payload: Uint8Array): Buffer {
  const bytes = Buffer.alloc(CRC_BYTES);
  bytes.writeUInt32BE(crc32(payload));
  return bytes;
}

function checkedPayload(name: string, stored: Buffer): Buffer {
  const payload = stored.subarray(HEADER_BYTES, -CRC_BYTES);
  if (checksum(payload).equals(stored.subarray(-CRC_BYTES))) return payload;
  throw corruptObject(name, "was altered: its checksum does not match");
}

/** This derivation, the nonce and the authenticated data are part of the stored format: old backups need them. */
function deriveKey({ secret }: EncryptionKey, salt: Buffer): Buffer {
  return Buffer.from(hkdfSync("sha256", secret, salt, "rhea backup object", 32));
}

function encrypt(name: string, header: Buffer, payload: Uint8Array, key: Buffer): Buffer {
  const cipher = createCipheriv("aes-256-gcm", key, NONCE);
  cipher.setAAD(Buffer.concat([header, Buffer.from(name)]));
  return Buffer.concat([header, cipher.update(payload), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(name: string, stored: Buffer, key: Buffer): Buffer {
  const decipher = createDecipheriv("aes-256-gcm", key, NONCE, { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.concat([stored.subarray(0, HEADER_BYTES), Buffer.from(name)]));
  decipher.setAuthTag(stored.subarray(-TAG_BYTES));
  const payload = decipher.update(stored.subarray(HEADER_BYTES, -TAG_BYTES));
  try {
    decipher.final();
  } catch (cause) {
    throw corruptObject(name, "was altered: its authentication tag does not match", cause);
  }
  return payload;
}

function findKey(name: string, keyId: string, keys: readonly EncryptionKey[]): EncryptionKey {
  const key = keys.find(({ id }) => id === keyId);
  if (key !== undefined) return key;
  const problem =
    keys.length === 0
      ? "no encryption key was given: set --encryption-key-file"
      : `the wrong key was given (${keys.map(({ id }) => id).join(", ")}): add the right one to --encryption-key-file`;
  const summary = `the destination's backups are encrypted with a key that is missing (${keyId}): add it to --encryption-key-file, or change --to to a new location`;
  throw new RheaError("INVALID_CONFIG", `backup object ${name} is encrypted with key ${keyId}, but ${problem}`, {
    details: { summary },
  });
}

/** Programs use `nodeObjectCodec`, which compresses off the main thread. */
export function objectCodec(options: ObjectCodecOptions = {}): ObjectCodec {
  const { gzip, gunzip } = options.zlib ?? { gzip: gzipSync, gunzip: gunzipSync };
  const keys = options.encryption?.keys ?? [];
  return {
    keyId: keys[0]?.id,

    async encode(name, plain) {
      const compressed = await compress(plain, gzip);
      const payload = compressed ?? plain;
      const fields = { isCompressed: compressed !== undefined, plainBytes: plain.length };
      const [key] = keys;
      if (options.encryption === undefined || key === undefined) {
        const header = encodeHeader(name, { ...fields, bodyBytes: payload.length + CRC_BYTES });
        return Buffer.concat([header, payload, checksum(payload)]);
      }
      const encryption = { keyId: key.id, salt: options.encryption.rng.bytes(SALT_BYTES) };
      const header = encodeHeader(name, { ...fields, bodyBytes: payload.length + TAG_BYTES, encryption });
      return encrypt(name, header, payload, deriveKey(key, encryption.salt));
    },

    async decode(name, bytes) {
      const stored = asBuffer(bytes);
      const { encryption, isCompressed, plainBytes } = decodeHeader(name, stored);
      // Otherwise anyone who can write to the bucket could forge a backup.
      if (encryption === undefined && keys.length > 0) {
        throw new RheaError(
          "INVALID_CONFIG",
          `backup object ${name} is not encrypted, but an encryption key was given: omit the key if this backup was made without one, and write encrypted backups to a new location`,
          {
            details: {
              summary:
                "the destination has unencrypted backups, and encrypted ones need a new location: change --to, or remove --encryption-key-file",
            },
          },
        );
      }
      const payload = encryption
        ? decrypt(name, stored, deriveKey(findKey(name, encryption.keyId, keys), encryption.salt))
        : checkedPayload(name, stored);
      if (!isCompressed) return payload;
      try {
        return await gunzip(payload, { maxOutputLength: plainBytes, chunkSize: chunkSize(plainBytes) });
      } catch (cause) {
        throw corruptObject(name, "was altered: it cannot be decompressed", cause);
      }
    },
  };
}
