/**
 * An external merge sort of the increments, which keeps the last change of each key. LevelDB would do, but it has no
 * range tombstones, its mapped files count as resident memory, and its directory would outlive a killed process.
 */
import { RowBlockWriter, createOrderedMap, decodeRowBlock, type RowChange, type KeyRange } from "@rhea/common";
import { changesIn, mergeLayers, overlapping, unionOf, type Batches, type KeyChange, type Layer } from "./layers.js";
import type { Scratch, ScratchFile } from "./scratch.js";

const MEMTABLE_BYTES = 8 << 20;
/** The heap that a row takes beside its key and value. */
const ROW_OVERHEAD = 200;
const BLOCK_BYTES = 128 << 10;
/** This many runs of one level are merged into one of the next, which bounds the open files and a read's memory. */
const FAN_IN = 16;
const ALL_ROWS: KeyRange = { start: "", end: "\xff" };

interface Run extends Layer {
  readonly level: number;
  readonly file: ScratchFile;
}

export class ChangeSorter {
  readonly #scratch: Scratch;
  readonly #memtableBytes: number;
  readonly #files: ScratchFile[] = [];
  /** Oldest first. Invariant: levels never rise. */
  readonly #runs: Run[] = [];
  readonly #rows = createOrderedMap<KeyChange>();
  /**
   * These hide only rows of older runs. Covered rows are removed from `#rows` at once, so those that remain are newer.
   */
  #deletedRanges: KeyRange[] = [];
  #bytes = 0;

  constructor(scratch: Scratch, memtableBytes = MEMTABLE_BYTES) {
    this.#scratch = scratch;
    this.#memtableBytes = memtableBytes;
  }

  /**
   * The changes of a key must be added in the order in which they happened. Await each call before the next. Keys must
   * sort below "\xff", as those with a namespace prefix do, or merging runs drops them.
   */
  async add(changes: Iterable<RowChange>): Promise<void> {
    for (const change of changes) {
      if (change.kind === "deleteRange") {
        this.#rows.deleteRange(change.start, change.end, false);
        this.#deletedRanges.push(change);
      } else {
        // A view would keep the whole object in memory.
        this.#rows.set(change.key, change.kind === "put" ? { ...change, value: Buffer.from(change.value) } : change);
        this.#bytes += change.key.length + (change.kind === "put" ? change.value.length : 0);
      }
      this.#bytes += ROW_OVERHEAD;
      if (this.#bytes >= this.#memtableBytes) await this.#flush();
    }
  }

  /** All changes as one layer, which is valid until `close`. Undefined if there are none. */
  async finish(): Promise<Layer | undefined> {
    if (this.#bytes > 0) await this.#flush();
    return mergeLayers(this.#runs);
  }

  async close(): Promise<void> {
    for (const file of this.#files.splice(0)) await file.close();
  }

  async #flush(): Promise<void> {
    await this.#writeRun(0, unionOf(this.#deletedRanges), [this.#rows.valuesArray()]);
    this.#rows.clear();
    this.#deletedRanges = [];
    this.#bytes = 0;
    for (let level = 0; this.#runs.at(-FAN_IN)?.level === level; level++) {
      const inputs = this.#runs.splice(-FAN_IN);
      const merged = mergeLayers(inputs);
      if (merged !== undefined) await this.#writeRun(level + 1, merged.deletedRanges, merged.read(ALL_ROWS));
      for (const { file } of inputs) await file.close();
    }
  }

  async #writeRun(
    level: number,
    deletedRanges: readonly KeyRange[],
    batches: Batches<KeyChange> | Iterable<readonly KeyChange[]>,
  ): Promise<void> {
    const file = await this.#scratch.createFile();
    this.#files.push(file);
    const blocks = await writeBlocks(file, batches);
    async function* read(range: KeyRange): Batches<KeyChange> {
      for (const block of overlapping(blocks, range)) yield changesIn(decodeRowBlock(await block.read()), range);
    }
    this.#runs.push({ level, file, deletedRanges, read });
  }
}

async function writeBlocks(file: ScratchFile, batches: Batches<KeyChange> | Iterable<readonly KeyChange[]>) {
  const blocks: (KeyRange & { readonly read: () => Promise<Buffer> })[] = [];
  let writer = new RowBlockWriter();
  let [start, last] = ["", ""];
  const finishBlock = async (): Promise<void> => {
    blocks.push({ start, end: `${last}\0`, read: await file.append(writer.finish()) });
    writer = new RowBlockWriter();
  };
  for await (const batch of batches) {
    for (const row of batch) {
      if (writer.rowCount === 0) start = row.key;
      last = row.key;
      writer.add(row);
      if (writer.byteLength + writer.rowCount * ROW_OVERHEAD >= BLOCK_BYTES) await finishBlock();
    }
  }
  if (writer.rowCount > 0) await finishBlock();
  return blocks;
}
