/** Reads every version and tombstone in a LevelDB table, which LevelDB's API hides. */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";
import { isRangeError, firstWhere } from "@rhea/common";
import {
  FOOTER_BYTES,
  checked,
  decodeBlock,
  decodeFooter,
  handleOf,
  type BlockHandle,
  type TableRow,
} from "./table-format.js";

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
    const blockAt = ({ offset, length }: BlockHandle, isSkipped = false): TableRow[] => {
      scan.onBlock(length);
      return isSkipped ? [] : decodeBlock(checked(read(offset, length)), path);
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
    const index = unlessDamaged(() => blockAt(decodeFooter(read(size - FOOTER_BYTES, FOOTER_BYTES)).index));
    for (const entry of index)
      for (const row of unlessDamaged(() => blockAt(handleOf(entry), entry.key < scan.fromKey)))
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
    const { index } = decodeFooter(await read(size - FOOTER_BYTES, FOOTER_BYTES));
    const blocks = decodeBlock(await read(index.offset, index.length), path).map(handleOf);
    const dataBytes = blocks.reduce((sum, { length }) => sum + length, 0);
    // The filter and the index follow the rows, and are attributed to them evenly.
    for (const offset of offsets.map((inFile) => (inFile * dataBytes) / size)) {
      const { offset: start = 0, length = 0 } = blocks[firstWhere(blocks, (block) => block.offset > offset) - 1] ?? {};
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
