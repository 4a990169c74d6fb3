/** Decodes Snappy's raw format (format_description.txt in its sources), in which LevelDB compresses blocks. */
import { ByteCursor } from "./byte-cursor.js";

/** The densest element copies 64 bytes in three. */
const MAX_RATIO = 22;
/** Below this length a loop is faster than a native copy. */
const SHORT_BYTES = 64;

/** Throws RangeError for damaged input. */
export function uncompress(input: Buffer): Buffer {
  const cursor = new ByteCursor(input, 0);
  const size = cursor.varint();
  if (size > MAX_RATIO * input.length) throw new RangeError("a compressed block has an impossible size");
  const output = Buffer.allocUnsafe(size);
  let at = 0;
  while (cursor.at < input.length) {
    const tag = cursor.byte();
    const kind = tag & 3;
    let length = (kind === 1 ? ((tag >> 2) & 7) + 3 : tag >> 2) + 1;
    let source = input;
    let from: number;
    if (kind === 0) {
      // A literal. Its length is in the next one to four bytes if the tag cannot hold it.
      if (length > 60) length = cursor.fixed(length - 60) + 1;
      from = cursor.at;
      cursor.at += length;
    } else {
      // A copy of earlier output, which may overlap what it writes.
      const offset = kind === 1 ? ((tag >> 5) << 8) + cursor.byte() : cursor.fixed(kind === 2 ? 2 : 4);
      if (offset === 0 || offset > at) throw new RangeError("a compressed block refers to data outside it");
      source = output;
      from = at - offset;
    }
    if (cursor.at > input.length || at + length > size) throw new RangeError("a compressed block is too long");
    if (length > SHORT_BYTES) source.copy(output, at, from, from + length);
    else for (let i = 0; i < length; i++) output[at + i] = source[from + i] ?? 0;
    at += length;
  }
  if (at < size) throw new RangeError("a compressed block is too short");
  return output;
}
