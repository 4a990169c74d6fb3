/**
 * Reads which tables a LevelDB database has, without opening it. Its manifest is a log (LevelDB's doc/log_format.md) of
 * edits, each of which adds and removes tables (db/version_edit.cc).
 */
import { closeSync, existsSync, fstatSync, openSync, readFileSync, readSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { ByteCursor } from "./byte-cursor.js";
import { maskedCrc32c } from "./crc32c.js";

const BLOCK_BYTES = 32_768;
/** A fragment begins with a checksum in four bytes, its length in two, and its kind in one. */
const HEADER_BYTES = 7;
const FRAGMENT = { whole: 1, last: 4 } as const;
const TAG = { comparator: 1, logNumber: 2, compactPointer: 5, deletedFile: 6, newFile: 7 } as const;

export const logName = (fileNumber: number): string => `${String(fileNumber).padStart(6, "0")}.log`;

export class Manifest {
  readonly path: string;
  /** The size in bytes of each table, by its number. */
  readonly tables = new Map<number, number>();
  /** The number of the oldest log whose batches are in no table; 0 if no edit has named one. */
  logNumber = 0;
  /** The end of the last complete edit. */
  #readTo = 0;

  constructor(path: string) {
    this.path = path;
  }

  /** Undefined if the database does not exist, or lacks its manifest, which opening it reports. */
  static find(directory: string): Manifest | undefined {
    const current = join(directory, "CURRENT");
    const name = existsSync(current) ? readFileSync(current, "latin1") : "";
    const path = join(directory, name.trimEnd());
    return /^MANIFEST-\d+\n$/.test(name) && existsSync(path) ? new Manifest(path) : undefined;
  }

  /**
   * Applies the edits that were appended since the last call, and returns whether there were any. An incomplete last
   * one is left for the next call. Blocking. Throws RangeError for damage, and the errors of the file system.
   */
  readOn(): boolean {
    const start = this.#readTo;
    const bytes = readFrom(this.path, start);
    let fragments: Buffer[] = [];
    for (let at = 0; ;) {
      const leftInBlock = BLOCK_BYTES - ((start + at) % BLOCK_BYTES);
      if (leftInBlock < HEADER_BYTES) at += leftInBlock;
      if (at + HEADER_BYTES > bytes.length) break;
      const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4);
      if (end > bytes.length) break;
      if (bytes.readUInt32LE(at) !== maskedCrc32c(bytes, at + HEADER_BYTES - 1, end)) {
        // A power failure can extend the file without writing to it. LevelDB would also skip zeros in the middle.
        if (bytes.subarray(at).every((byte) => byte === 0)) break;
        throw new RangeError(`the record at byte ${start + at} fails its checksum`);
      }
      const kind = bytes[at + HEADER_BYTES - 1];
      fragments.push(bytes.subarray(at + HEADER_BYTES, end));
      at = end;
      if (kind !== FRAGMENT.whole && kind !== FRAGMENT.last) continue;
      this.#apply(Buffer.concat(fragments));
      fragments = [];
      this.#readTo = start + end;
    }
    return this.#readTo > start;
  }

  get bytes(): number {
    return this.#readTo;
  }

  /**
   * Reads to the end. Throws as `readOn` does, and RangeError if the last edits are lost. LevelDB would take that for
   * an interrupted append, open without the tables that they added, and delete those.
   *
   * A log is deleted only once an edit that names a later one is durable, so no crash removes the log of the last edit.
   * A power cut can lose the name of a new log, but then the one before it is still there. LevelDB itself notices the
   * loss of an edit that only replaced tables.
   */
  readWhole(): void {
    const isNamedOrOlder = (name: string): boolean => name.endsWith(".log") && Number.parseInt(name) <= this.logNumber;
    this.readOn();
    while (this.logNumber > 0 && !readdirSync(dirname(this.path)).some(isNamedOrOlder)) {
      // A process that has the database open may have moved on to another log or manifest.
      if (this.readOn()) continue;
      if (Manifest.find(dirname(this.path))?.path !== this.path) return;
      throw new RangeError(`its last edits are lost, or the log ${logName(this.logNumber)} is`);
    }
  }

  /** An edit lists its removals first, so a table that moves to the next level stays. */
  #apply(edit: Buffer): void {
    const cursor = new ByteCursor(edit, 0);
    const skipString = (): void => {
      const length = cursor.varint();
      cursor.at += length;
    };
    while (cursor.at < edit.length) {
      const tag = cursor.varint();
      if (tag === TAG.comparator) {
        skipString();
        continue;
      }
      const field = cursor.varint(); // a level, or the only field of the remaining tags
      if (tag === TAG.logNumber) this.logNumber = field;
      else if (tag === TAG.compactPointer) skipString();
      else if (tag === TAG.deletedFile) this.tables.delete(cursor.varint());
      else if (tag === TAG.newFile) {
        this.tables.set(cursor.varint(), cursor.varint());
        skipString(); // its first key
        skipString(); // its last key
      }
    }
  }
}

function readFrom(path: string, offset: number): Buffer {
  const fd = openSync(path, "r");
  try {
    const bytes = Buffer.allocUnsafe(Math.max(0, fstatSync(fd).size - offset));
    return bytes.subarray(0, readSync(fd, bytes, 0, bytes.length, offset));
  } finally {
    closeSync(fd);
  }
}
