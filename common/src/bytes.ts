/**
 * Byte strings: keys compare as unsigned bytes; Latin-1 strings stand for them in ordered maps (same order, faster).
 */

/** No bytes. As an end key: the end of the keyspace. */
export const EMPTY_BYTES: Buffer = Buffer.alloc(0);

/** Views bytes as a Buffer without copying. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Reusable arrays for short keys, for which String.fromCharCode is faster than Buffer#toString. */
const CODES = Array.from({ length: 48 }, (_, length) => Array.from({ length }, () => 0));

/** Turns bytes into a Latin-1 string: one char per byte, `<` on the strings equals unsigned byte order. */
export function toLatin1(bytes: Uint8Array): string {
  return prefixedLatin1("", bytes);
}

/** `prefix + toLatin1(bytes)`. Short results are flat strings, which a Map can hash without copying. */
export function prefixedLatin1(prefix: string, bytes: Uint8Array): string {
  const codes = CODES[prefix.length + bytes.length];
  if (codes === undefined) return prefix + asBuffer(bytes).toString("latin1");
  for (let i = 0; i < prefix.length; i++) codes[i] = prefix.charCodeAt(i);
  for (let i = 0; i < bytes.length; i++) codes[prefix.length + i] = bytes[i] ?? 0;
  return String.fromCharCode(...codes);
}

/** Turns a Latin-1 string back into bytes. */
export function fromLatin1(text: string): Buffer {
  return Buffer.from(text, "latin1");
}

/** Whether key (Latin-1) lies in [start, end); an empty end is the end of the keyspace. */
export function isInRange(key: string, start: string, end: string): boolean {
  return key >= start && (end === "" || key < end);
}

/** Throws unless `value` is a whole number in 0..2^53-1. */
export function assertSafeUint(value: number, what: string): number {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new RangeError(`${what}: ${String(value)} is not a whole number in 0..2^53-1`);
  return value;
}

/** Compares in key order: -1, 0 or 1. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}
