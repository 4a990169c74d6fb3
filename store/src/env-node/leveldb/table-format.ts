/**
 * The parts of a LevelDB table, as in LevelDB's doc/table_format.md: data blocks, a filter, a metaindex that names the
 * filter, an index that names the data blocks, and a footer. Damaged input throws RangeError.
 */
import { ByteCursor } from "./byte-cursor.js";
import { maskedCrc32c } from "./crc32c.js";
import { uncompress } from "./snappy.js";

export const FOOTER_BYTES = 48;
export const MAGIC = 0xdb4775248b80fb57n;
/** A stored key ends with its kind in one byte, and its sequence number in seven. */
const TAG_BYTES = 8;
const KIND_DELETION = 0;
const SNAPPY = 1;
/** A byte after each block says how it is compressed, and a checksum of both follows. */
export const TRAILER_BYTES = 5;
const CHECKSUM_BYTES = 4;

/** Where a block is in its file. The length includes the trailer. */
export interface BlockHandle {
  readonly offset: number;
  readonly length: number;
}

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

export const tableName = (fileNumber: number): string => `${String(fileNumber).padStart(6, "0")}.ldb`;

const readHandle = (cursor: ByteCursor): BlockHandle => ({
  offset: cursor.varint(),
  length: cursor.varint() + TRAILER_BYTES,
});

export function decodeFooter(footer: Buffer): { readonly metaindex: BlockHandle; readonly index: BlockHandle } {
  if (footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) throw new RangeError("the file has no footer");
  const cursor = new ByteCursor(footer, 0);
  return { metaindex: readHandle(cursor), index: readHandle(cursor) };
}

/** The block that a row of the index or metaindex names. An index row's key is at least the last key of that block. */
export const handleOf = ({ block, valueStart }: TableRow): BlockHandle => readHandle(new ByteCursor(block, valueStart));

/** Returns a block with its trailer unchanged, if its checksum is right. */
export function checked(withTrailer: Buffer): Buffer {
  const end = withTrailer.length - CHECKSUM_BYTES;
  if (withTrailer.readUInt32LE(end) !== maskedCrc32c(withTrailer, 0, end))
    throw new RangeError("a block fails its checksum");
  return withTrailer;
}

/** Gives a block the checksum of its present contents. */
export function seal(withTrailer: Buffer): void {
  const end = withTrailer.length - CHECKSUM_BYTES;
  withTrailer.writeUInt32LE(maskedCrc32c(withTrailer, 0, end), end);
}

/**
 * Each key is stored without the prefix that it shares with the one before. The block ends with an array of offsets.
 */
export function decodeBlock(withTrailer: Buffer, table: string): TableRow[] {
  const contents = withTrailer.subarray(0, -TRAILER_BYTES);
  const compression = withTrailer[contents.length] ?? 0;
  if (compression > SNAPPY) throw new RangeError("a block has an unknown compression");
  const block = compression === SNAPPY ? uncompress(contents) : contents;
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
