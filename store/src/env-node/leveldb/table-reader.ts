/**
 * Reads every version and tombstone in a LevelDB table, which LevelDB's API hides. The format is that of LevelDB's
 * doc/table_format.md.
 */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";
import { isRangeError, firstWhere } from "@rhea/common";
import { ByteCursor } from "./byte-cursor.js";
import { maskedCrc32c } from "./crc32c.js";
import { uncompress } from "./snappy.js";

const FOOTER_BYTES = 48;
const MAGIC = 0xdb4775248b80fb57n;
/** A stored key ends with its kind in one byte, and its sequence number in seven. */
const TAG_BYTES = 8;
const KIND_DELETION = 0;
const SNAPPY = 1;
/** A byte after each block says how it is compressed, and a checksum of both follows. */
const TRAILER_BYTES = 5;

/** One version of a key. */
export interface TableRow {
  readonly key: string;
  /** A later write has a higher one. */
  readonly sequence: number;
  readonly table: string;
  readonly isDeletion: boolean;
  /** The value is [valueStart, valueEnd) of `block`. Few values are needed, and a Buffer for each would be slow. */
  readonly block: Buffer;
  readonly valueStart: number;
  readonly valueEnd: number;
}

export interface TableScan {
  /** Rows with lower keys are skipped. */
  readonly fromKey: string;
  /** A block of this size has been read or skipped. */
  onBlock(bytes: number): void;
  /** A block, or the rest of the table, is damaged and skipped. */
  onDamaged(path: string): void;
}

/** Yields a table's rows by key, and newest first. Blocking. Throws the errors of the file system. */
export function* readTable(path: string, scan: TableScan): Generator<TableRow, undefined> {
  const fd = openSync(path, "r");
  try {
    const { size } = fstatSync(fd);
    const read = (offset: number, length: number): Buffer => {
      if (offset < 0 || offset + length > size) throw new RangeError("a block lies outside the file");
      const bytes = Buffer.allocUnsafe(length);
      if (readSync(fd, bytes, 0, length, offset) < length) throw new RangeError("the file is truncated");
      return bytes;
    };
    const blockAt = (handle: ByteCursor, isSkipped = false): TableRow[] => {
      const [offset, length] = [handle.varint(), handle.varint()];
      scan.onBlock(length);
      if (isSkipped) return [];
      const stored = read(offset, length + TRAILER_BYTES);
      if (stored.readUInt32LE(length + 1) !== maskedCrc32c(stored, length + 1))
        throw new RangeError("a checksum differs");
      return decodeBlock(stored, path);
    };
    const unlessDamaged = (decode: () => TableRow[]): TableRow[] => {
      try {
        return decode();
      } catch (error) {
        if (!isRangeError(error)) throw error;
        scan.onDamaged(path);
        return [];
      }
    };
    const index = unlessDamaged(() => blockAt(indexHandle(read(size - FOOTER_BYTES, FOOTER_BYTES))));
    // An index row has a key that is at least the last key of its block.
    for (const { key, block, valueStart } of index)
      for (const row of unlessDamaged(() => blockAt(new ByteCursor(block, valueStart), key < scan.fromKey)))
        if (row.key >= scan.fromKey) yield row;
  } finally {
    closeSync(fd);
  }
}

/** A row with its share of its block's compressed size. A null value is a tombstone. */
export interface SampledRow {
  readonly key: string;
  readonly value: Buffer | null;
  readonly storedBytes: number;
}

/**
 * Yields the row at each offset of a table, without blocking. It verifies no checksums, and ends early if the table is
 * damaged or has been deleted.
 */
export async function* sampleTable(path: string, offsets: readonly number[]): AsyncGenerator<SampledRow, void> {
  let file: FileHandle | undefined;
  try {
    file = await open(path, "r");
    const { size } = await file.stat();
    const read = async (offset: number, length: number): Promise<Buffer> => {
      if (offset < 0 || offset + length > size) throw new RangeError("a block lies outside the file");
      const bytes = Buffer.alloc(length);
      await file?.read(bytes, 0, length, offset);
      return bytes;
    };
    const footer = indexHandle(await read(size - FOOTER_BYTES, FOOTER_BYTES));
    const index = decodeBlock(await read(footer.varint(), footer.varint() + TRAILER_BYTES), path);
    const blocks = index.map(({ block, valueStart }) => {
      const handle = new ByteCursor(block, valueStart);
      return { start: handle.varint(), length: handle.varint() + TRAILER_BYTES };
    });
    const dataBytes = blocks.reduce((sum, { length }) => sum + length, 0);
    // The filter and the index follow the rows, and are attributed to them evenly.
    for (const offset of offsets.map((inFile) => (inFile * dataBytes) / size)) {
      const { start = 0, length = 0 } = blocks[firstWhere(blocks, (block) => block.start > offset) - 1] ?? {};
      const rows = decodeBlock(await read(start, length), path);
      const ratio = length / (rows.at(-1)?.valueEnd ?? 1);
      const at = firstWhere(rows, ({ valueEnd }) => valueEnd * ratio > offset - start);
      const row = rows[at];
      if (row === undefined) continue;
      const value = row.isDeletion ? null : row.block.subarray(row.valueStart, row.valueEnd);
      yield { key: row.key, value, storedBytes: (row.valueEnd - (rows[at - 1]?.valueEnd ?? 0)) * ratio };
    }
  } catch (error) {
    if (!isRangeError(error) && (error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  } finally {
    await file?.close();
  }
}

function indexHandle(footer: Buffer): ByteCursor {
  if (footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) throw new RangeError("the file has no footer");
  const cursor = new ByteCursor(footer, 0);
  // The offset and size of the metaindex block come first.
  cursor.varint();
  cursor.varint();
  return cursor;
}

/**
 * Each key is stored without the prefix that it shares with the one before. The block ends with an array of offsets.
 */
function decodeBlock(withTrailer: Buffer, table: string): TableRow[] {
  const contents = withTrailer.subarray(0, -TRAILER_BYTES);
  const block = withTrailer[contents.length] === SNAPPY ? uncompress(contents) : contents;
  const end = block.length - 4 * (block.readUInt32LE(block.length - 4) + 1);
  if (end < 0) throw new RangeError("a block is shorter than its trailer");
  const rows: TableRow[] = [];
  let stored = "";
  for (const cursor = new ByteCursor(block, 0); cursor.at < end;) {
    const [shared, own, valueBytes] = [cursor.varint(), cursor.varint(), cursor.varint()];
    const valueStart = cursor.at + own;
    const valueEnd = valueStart + valueBytes;
    if (shared > stored.length || shared + own < TAG_BYTES || valueEnd > end) throw new RangeError("a row is damaged");
    stored = stored.slice(0, shared) + block.toString("latin1", cursor.at, valueStart);
    const tagAt = stored.length - TAG_BYTES;
    let sequence = 0;
    for (let at = stored.length - 1; at > tagAt; at--) sequence = sequence * 256 + stored.charCodeAt(at);
    const isDeletion = stored.charCodeAt(tagAt) === KIND_DELETION;
    rows.push({ key: stored.slice(0, tagAt), sequence, table, isDeletion, block, valueStart, valueEnd });
    cursor.at = valueEnd;
  }
  return rows;
}
