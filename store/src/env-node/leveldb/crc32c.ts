/** LevelDB's checksum of a block or record. It uses the Castagnoli polynomial, which Node does not offer. */

const STRIDE = 16;

/** For slicing-by-16: at 256 * n + byte, the CRC of that byte followed by n zeros. */
const TABLE = new Int32Array(256 * STRIDE);
for (let byte = 0; byte < 256; byte++) {
  let crc = byte;
  for (let bit = 1; bit <= 8 * STRIDE; bit++) {
    crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
    if (bit % 8 === 0) TABLE[32 * (bit - 8) + byte] = crc;
  }
}

/** The CRC of a little-endian word that is followed by `table` / 256 zeros. */
const ofWord = (word: number, table: number): number =>
  (TABLE[table + 768 + (word & 255)] ?? 0) ^
  (TABLE[table + 512 + ((word >>> 8) & 255)] ?? 0) ^
  (TABLE[table + 256 + ((word >>> 16) & 255)] ?? 0) ^
  (TABLE[table + (word >>> 24)] ?? 0);

/** The CRC-32C of the bytes in [start, end), rotated and offset as LevelDB stores it. */
export function maskedCrc32c(bytes: Uint8Array, start: number, end: number): number {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let crc = -1;
  let at = start;
  for (; at + STRIDE <= end; at += STRIDE) {
    // The first word comes last, so that the others need not wait for the previous round.
    crc =
      ofWord(words.getInt32(at + 12, true), 0) ^
      ofWord(words.getInt32(at + 8, true), 1024) ^
      ofWord(words.getInt32(at + 4, true), 2048) ^
      ofWord(crc ^ words.getInt32(at, true), 3072);
  }
  for (; at < end; at++) crc = (TABLE[(crc ^ words.getUint8(at)) & 255] ?? 0) ^ (crc >>> 8);
  crc = ~crc;
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
