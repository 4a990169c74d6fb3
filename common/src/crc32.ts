/** CRC-32 (IEEE), as in zlib. Short inputs are computed in JavaScript, which is faster than a native call. */
import { crc32 as zlibCrc32 } from "node:zlib";

/** Up to this length, JavaScript is faster than the native call. */
const SHORT_BYTES = 384;
/** Bytes taken at once ("slicing-by-8"): one table of 256 numbers each. */
const STRIDE = 8;
const POLYNOMIAL = 0xedb88320;

/** Table t at t * 256: what a byte does to the CRC when t bytes follow it. */
const TABLES: Int32Array = (() => {
  const tables = new Int32Array(STRIDE * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 0 ? crc >>> 1 : POLYNOMIAL ^ (crc >>> 1);
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256] as number;
    tables[at] = (tables[before & 255] as number) ^ (before >>> 8);
  }
  return tables;
})();

/** The unsigned CRC of `bytes[start, end)`, continuing from `seed`. */
export function crc32(bytes: Uint8Array, seed = 0, start = 0, end = bytes.length): number {
  if (end - start > SHORT_BYTES) return zlibCrc32(bytes.subarray(start, end), seed);
  const t = TABLES;
  let crc = ~seed;
  let at = start;
  for (; at + STRIDE <= end; at += STRIDE) {
    crc =
      (t[1792 + ((crc ^ (bytes[at] as number)) & 255)] as number) ^
      (t[1536 + (((crc >>> 8) ^ (bytes[at + 1] as number)) & 255)] as number) ^
      (t[1280 + (((crc >>> 16) ^ (bytes[at + 2] as number)) & 255)] as number) ^
      (t[1024 + ((crc >>> 24) ^ (bytes[at + 3] as number))] as number) ^
      (t[768 + (bytes[at + 4] as number)] as number) ^
      (t[512 + (bytes[at + 5] as number)] as number) ^
      (t[256 + (bytes[at + 6] as number)] as number) ^
      (t[bytes[at + 7] as number] as number);
  }
  for (; at < end; at++) crc = (t[(crc ^ (bytes[at] as number)) & 255] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/**
 * The CRC-32 of the bytes that a Latin-1 string stands for. It seeds the checksum of stored values, so its results must
 * never change.
 */
export function crc32OfLatin1(text: string): number {
  let crc = -1;
  for (let at = 0; at < text.length; at++) crc = (TABLES[(crc ^ text.charCodeAt(at)) & 255] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}
