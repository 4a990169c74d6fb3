/**
 * Random samples of the row versions that LevelDB holds, each marked as live or dead.
 *
 * Tables are sampled by bytes. A table never changes, so it is sampled once, and later writes mark its samples as dead.
 * Recent writes are sampled by count, because they may be in no table yet, and tombstones take few bytes.
 */
import { join } from "node:path";
import { isInRange, type KeyRange, type Rng } from "@rhea/common";
import type { Database } from "../leveldb/database.js";
import { parseTables, type Table } from "../leveldb/misplaced-rows.js";
import { tableName } from "../leveldb/table-format.js";
import { sampleTable } from "../leveldb/table-reader.js";

/** One version of a key, which stands for `rows` similar ones that take `bytes` in tables. */
export interface RowSample {
  readonly key: string;
  readonly rows: number;
  /** 0 for a recent write. */
  readonly bytes: number;
  /** Absent for a recent write. */
  readonly table?: Table;
  /** The uncompressed size of its key and value; 0 for a tombstone. */
  readonly rowBytes: number;
  /** The same for the key's newest version, if this one is dead. A tombstone is always dead. */
  newestBytes: number | undefined;
}

interface SampledTable {
  /** Its samples share this object, whose level changes when LevelDB moves the file. */
  readonly table: Table;
  readonly intervalBytes: number;
  readonly samples: RowSample[];
}

const WRITES_PER_SAMPLE = 128;
/** For puts and for deletes, so that many puts do not displace the deletes of a slow queue. */
const MAX_RECENT_SAMPLES = 2_048;

const rowBytesOf = (key: string, value: Uint8Array | null | undefined): number =>
  value ? key.length + value.length : 0;

export class RowSamples {
  readonly #database: Database;
  readonly #rng: Rng;
  readonly #tables = new Map<number, SampledTable>();
  /** Oldest first. */
  readonly #recent = { puts: new Set<RowSample>(), deletes: new Set<RowSample>() };
  /** Invariant: it has exactly the samples of `#tables` and `#recent`. */
  readonly #byKey = new Map<string, Set<RowSample>>();
  #writesToSkip = 0;
  /** The tables at the last complete refresh. */
  #listing = "";
  /** The size of all tables at the last refresh. */
  tableBytes = 0;
  /** Rises whenever a sample of a table is added, removed or changed. */
  version = 0;

  constructor(database: Database, rng: Rng) {
    this.#database = database;
    this.#rng = rng;
  }

  /** The table bytes per sample: 256 MiB get 256 samples, and 16 GiB get 2,048. */
  get intervalBytes(): number {
    return Math.max(4_096, Math.ceil(Math.sqrt(4_096 * this.tableBytes)));
  }

  get tables(): Table[] {
    return Array.from(this.#tables.values(), ({ table }) => table);
  }

  get ofTables(): RowSample[] {
    return [...this.#tables.values()].flatMap(({ samples }) => samples);
  }

  get recent(): RowSample[] {
    return [...this.#recent.puts, ...this.#recent.deletes];
  }

  /** Call it for every written row. A null value is a delete. */
  onWritten(key: string, value: Uint8Array | null): void {
    const older = this.#byKey.get(key);
    if (older !== undefined) for (const sample of older) this.#setNewest(sample, rowBytesOf(key, value));
    if (this.#writesToSkip-- > 0) return;
    // A fixed stride could always hit the same row of similar batches.
    this.#writesToSkip = this.#rng.int(2 * WRITES_PER_SAMPLE - 1);
    const recent = value === null ? this.#recent.deletes : this.#recent.puts;
    const newestBytes = value === null ? 0 : undefined;
    recent.add(this.#add({ key, rows: WRITES_PER_SAMPLE, bytes: 0, rowBytes: rowBytesOf(key, value), newestBytes }));
    const [oldest] = recent;
    if (oldest !== undefined && recent.size > MAX_RECENT_SAMPLES) this.#remove(oldest);
  }

  /**
   * Forgets the dead rows of a range whose compaction is about to start. No sample can therefore cause a second
   * compaction, even if LevelDB keeps its table.
   */
  forgetDead({ start, end }: KeyRange): void {
    const isDead = ({ key, newestBytes }: RowSample): boolean =>
      newestBytes !== undefined && isInRange(key, start, end);
    for (const sample of this.recent.filter(isDead)) this.#remove(sample);
    for (const sample of this.ofTables.filter(isDead)) this.#setNewest(sample, undefined);
  }

  /** Samples the new tables, and forgets those that are gone. Calls must not overlap. */
  async refresh(signal: AbortSignal): Promise<void> {
    const listing = this.#database.describeTables();
    if (listing === this.#listing) return;
    this.version++;
    const tables = new Map(parseTables(listing).map((table) => [table.fileNumber, table]));
    this.tableBytes = [...tables.values()].reduce((sum, { bytes }) => sum + bytes, 0);
    for (const [fileNumber, known] of this.#tables) {
      const isAtScale = Math.abs(Math.log2(known.intervalBytes / this.intervalBytes)) <= 1;
      Object.assign(known.table, tables.get(fileNumber));
      if (isAtScale && tables.delete(fileNumber)) continue;
      for (const sample of known.samples) this.#remove(sample);
      this.#tables.delete(fileNumber);
    }
    for (const table of tables.values()) {
      signal.throwIfAborted();
      await this.#sample(table);
    }
    this.#listing = listing;
  }

  #setNewest(sample: RowSample, newestBytes: number | undefined): void {
    if (sample.table !== undefined && sample.newestBytes !== newestBytes) this.version++;
    sample.newestBytes = newestBytes;
  }

  async #sample(table: Table): Promise<void> {
    const { intervalBytes: bytes } = this;
    const samples: RowSample[] = [];
    // First, so that a damaged table fails one refresh and not all.
    this.#tables.set(table.fileNumber, { table, intervalBytes: bytes, samples });
    const offsets: number[] = [];
    for (let offset = this.#rng.int(bytes); offset < table.bytes; offset += bytes) offsets.push(offset);
    if (offsets.length === 0) return;
    const path = join(this.#database.directory, tableName(table.fileNumber));
    for await (const { key, value, storedBytes } of sampleTable(path, offsets)) {
      // Added before the read, so that it misses no write.
      const weight = { bytes, rows: bytes / storedBytes };
      const sample = this.#add({ key, ...weight, table, rowBytes: rowBytesOf(key, value), newestBytes: undefined });
      samples.push(sample);
      const [newest] = await this.#database.getMany([key]);
      if (value === null || newest?.equals(value) !== true) sample.newestBytes ??= rowBytesOf(key, newest);
    }
  }

  #add(sample: RowSample): RowSample {
    this.#byKey.set(sample.key, (this.#byKey.get(sample.key) ?? new Set<RowSample>()).add(sample));
    return sample;
  }

  #remove(sample: RowSample): void {
    const versions = this.#byKey.get(sample.key);
    versions?.delete(sample);
    if (versions?.size === 0) this.#byKey.delete(sample.key);
    this.#recent.puts.delete(sample);
    this.#recent.deletes.delete(sample);
  }
}
