/** Keys and values as callers give them, turned into bytes and checked before anything is sent. */
import { types } from "node:util";
import { EMPTY_BYTES, RheaError, intersection, prefixEnd, prefixRange, quoteKey, toLatin1 } from "@rhea/common";
import { LIMITS } from "@rhea/proto";

/** A caller's {@link KeyRange} once it is encoded. */
export type { KeyRange as Range } from "@rhea/common";

/** A key: a string is taken as its UTF-8 bytes, so it must be well-formed. 1 to 4,096 bytes. */
export type Key = string | Uint8Array;
/** A value: a string is taken as its UTF-8 bytes, so it must be well-formed. Up to 6 MiB, may be empty. */
export type Value = string | Uint8Array;

/** The keys in [start, end) that begin with `prefix`. An absent or empty field does not restrict the range. */
export interface KeyRange {
  readonly prefix?: Key | undefined;
  /** Inclusive. A whole key, also when `prefix` is given. */
  readonly start?: Key | undefined;
  /** Exclusive. A whole key, also when `prefix` is given. */
  readonly end?: Key | undefined;
}

/**
 * Copies bytes and leaves everything else as it is. Requests may be encoded long after the call has returned, and
 * callers use their buffers again.
 */
export function copyBytes<T>(input: T): T | Buffer {
  return types.isUint8Array(input) ? Buffer.from(input) : input;
}

/** Up to this length a loop encodes faster than a call into Node. */
const SHORT_TEXT = 48;

/** Undefined for other text. */
function asciiBytes(text: string): Buffer | undefined {
  const bytes = Buffer.allocUnsafe(text.length);
  for (let i = 0; i < text.length; i++) if ((bytes[i] = text.charCodeAt(i)) > 127) return undefined;
  return bytes;
}

function toBytes(input: Key | Value, what: string): Buffer {
  if (typeof input === "string") {
    const ascii = input.length <= SHORT_TEXT ? asciiBytes(input) : undefined;
    if (ascii !== undefined) return ascii;
    // Lone surrogates are refused: all encode as U+FFFD, so different strings would give the same bytes.
    if (input.isWellFormed()) return Buffer.from(input);
    throw new RheaError("INVALID_ARGUMENT", `${what}: half of a surrogate pair, which UTF-8 cannot encode: pass bytes`);
  }
  const bytes = copyBytes(input);
  if (Buffer.isBuffer(bytes)) return bytes;
  // Callers without types reach this with anything at all.
  throw new RheaError("INVALID_ARGUMENT", `${what}: ${typeof input} given, expected a string or Uint8Array`);
}

/** Encodes a key. Throws KEY_TOO_LARGE where it is empty or too long. */
export function encodeKey(key: Key): Buffer {
  const bytes = toBytes(key, "key");
  if (bytes.length === 0) throw new RheaError("KEY_TOO_LARGE", "the key is empty: keys must have 1 to 4,096 bytes");
  if (bytes.length > LIMITS.keyBytes) {
    throw new RheaError(
      "KEY_TOO_LARGE",
      `key ${quoteKey(bytes)}: ${bytes.length} bytes, ${LIMITS.keyBytes} are allowed: shorten it or store a digest`,
    );
  }
  return bytes;
}

/** Encodes a value. Throws VALUE_TOO_LARGE. `what`: the argument's name, for messages. */
export function encodeValue(value: Value, what = "value"): Buffer {
  const bytes = toBytes(value, what);
  if (bytes.length > LIMITS.valueBytes) {
    throw new RheaError(
      "VALUE_TOO_LARGE",
      `${what}: ${bytes.length} bytes, ${LIMITS.valueBytes} (6 MiB) are allowed: split it over several keys`,
    );
  }
  return bytes;
}

/** Encodes one end of a range; absent and empty both mean the end of the keyspace on that side. */
export function encodeBound(bound: Key | undefined): Buffer {
  if (bound === undefined) return EMPTY_BYTES;
  const bytes = toBytes(bound, "range");
  return bytes.length === 0 ? EMPTY_BYTES : encodeKey(bytes);
}

/**
 * Encodes a range as Latin-1; an empty end is the end of the keyspace. Throws INVALID_ARGUMENT if no key can be in it.
 */
export function encodeRange(range: KeyRange): { start: string; end: string } {
  const [from, to, prefix] = [encodeBound(range.start), encodeBound(range.end), encodeBound(range.prefix ?? "")];
  if (to.length > 0 && from.compare(to) >= 0) {
    const message = `range: start ${quoteKey(from)} is not below end ${quoteKey(to)} (the end is exclusive)`;
    throw new RheaError("INVALID_ARGUMENT", message);
  }
  const withPrefix = prefixRange(toLatin1(prefix));
  const { start, end } = intersection({ start: toLatin1(from), end: toLatin1(to) }, withPrefix);
  if (end === "" || start < end) return { start, end };
  const message = `range: no key with prefix ${quoteKey(prefix)} lies between start and end, which are whole keys`;
  throw new RheaError("INVALID_ARGUMENT", message);
}

/**
 * Returns the smallest valid key above `key` (Latin-1), or undefined if there is none. A key of maximum length cannot
 * be extended, so its successor is the end of its prefix.
 */
export function keyAfter(key: string): string | undefined {
  return key.length < LIMITS.keyBytes ? `${key}\0` : prefixEnd(key);
}

/**
 * Detaches bytes from the message they arrived in. A view would keep the whole message alive: fine where it is most of
 * the message, a leak where a caller keeps one small value of a large page. The result may still be a view, so copy
 * bytes that are handed out more than once.
 */
export function detach(bytes: Uint8Array): Buffer {
  if (bytes.byteLength * 2 < bytes.buffer.byteLength) return Buffer.from(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
