/** HPACK's Huffman code (RFC 7541, appendix B). It is canonical, so the code lengths define it completely. */
import { ERROR_CODE, ConnectionError } from "./protocol.js";

const END = 256;
/** The code length in bits of each byte value and of END. */
const LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26, 30,
];
/** In the order of their codes. */
const SYMBOLS = Uint16Array.from([...LENGTHS.keys()].sort((a, b) => (LENGTHS[a] ?? 0) - (LENGTHS[b] ?? 0)));
const CODES_OF_LENGTH = Uint8Array.from({ length: 31 }, (_, bits) => LENGTHS.filter((each) => each === bits).length);
const SHORT_TEXT = Buffer.alloc(256);

/** Decodes the bytes from `start` to `end`, as Latin-1. Throws a ConnectionError. */
export function decodeHuffman(bytes: Buffer, start: number, end: number): string {
  const max = 2 * (end - start);
  const text = max <= SHORT_TEXT.length ? SHORT_TEXT : Buffer.allocUnsafe(max);
  let length = 0;
  // Decoder state: the bits read of the next symbol, their count, the first code of that length, and the number of
  // shorter codes.
  let code = 0;
  let bits = 0;
  let first = 0;
  let shorter = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    for (let shift = 7; shift >= 0; shift--) {
      code = (code << 1) | ((byte >> shift) & 1);
      const count = CODES_OF_LENGTH[++bits] ?? 0;
      if (code - first >= count) {
        shorter += count;
        first = (first + count) << 1;
        continue;
      }
      const symbol = SYMBOLS[shorter + code - first] ?? END;
      if (symbol === END)
        throw new ConnectionError(ERROR_CODE.compression, "a header holds the Huffman code's end mark");
      text[length++] = symbol;
      code = bits = first = shorter = 0;
    }
  }
  if (bits > 7 || code !== (1 << bits) - 1)
    throw new ConnectionError(ERROR_CODE.compression, "a header is wrongly padded");
  return text.toString("latin1", 0, length);
}
