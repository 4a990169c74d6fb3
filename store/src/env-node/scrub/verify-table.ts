/** Verifies the checksum of every block of a table. */
import { readSync } from "node:fs";
import { isDamage } from "../leveldb/damage.js";
import {
  FOOTER_BYTES,
  checked,
  decodeBlock,
  decodeFooter,
  handleOf,
  type BlockHandle,
} from "../leveldb/table-format.js";

const READ_BYTES = 256 << 10;
let readBuffer: Buffer | undefined;

export interface DamagedBlock extends BlockHandle {
  /** `index` stands for the footer too, and hides which other blocks there are. */
  readonly part: "data" | "filter" | "index";
  readonly error: Error;
}

/**
 * Yields the damaged blocks of an open table. Blocking. Throws the other errors of the file system.
 *
 * @param size that in the manifest, which is where LevelDB looks for the footer
 */
export function* damagedBlocks(fd: number, size: number): Generator<DamagedBlock, undefined> {
  const read = bufferedReader(fd, size);
  const blocksIn = (index: BlockHandle): BlockHandle[] => decodeBlock(checked(read(index)), "").map(handleOf);
  let at: BlockHandle = { offset: Math.max(0, size - FOOTER_BYTES), length: FOOTER_BYTES };
  let parts: { readonly data: BlockHandle[]; readonly filter: BlockHandle[] };
  try {
    const { index, metaindex } = decodeFooter(read(at));
    parts = { filter: blocksIn((at = metaindex)), data: blocksIn((at = index)) };
  } catch (error) {
    if (!isDamage(error)) throw error;
    yield { ...at, part: "index", error };
    return;
  }
  for (const part of ["data", "filter"] as const) {
    for (const block of parts[part]) {
      try {
        checked(read(block));
      } catch (error) {
        if (!isDamage(error)) throw error;
        yield { ...block, part, error };
      }
    }
  }
}

/** Reads ahead, because blocks have about 4 KiB. A result is valid until the next read of any table. */
function bufferedReader(fd: number, size: number): (block: BlockHandle) => Buffer {
  let [buffer, start, end]: [Buffer, number, number] = [Buffer.alloc(0), 0, 0];
  return ({ offset, length }) => {
    if (offset + length > size) throw new RangeError("a block lies outside the file");
    if (offset < start || offset + length > end) {
      buffer = length > READ_BYTES ? Buffer.allocUnsafe(length) : (readBuffer ??= Buffer.allocUnsafe(READ_BYTES));
      start = end = offset;
      // A read that reaches a bad sector returns the bytes before it, and the next one fails.
      while (end < offset + length) {
        const count = readSync(fd, buffer, end - start, buffer.length - (end - start), end);
        if (count === 0) throw new RangeError("the file is truncated");
        end += count;
      }
    }
    return buffer.subarray(offset - start, offset - start + length);
  };
}
