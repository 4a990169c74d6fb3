/**
 * An append-only part of an expiry index: engine rows (chunks) that list keys, sorted by expiry.
 *
 * A stored chunk is never rewritten. Its key has its earliest expiry, and a sequence number that makes it unique. A
 * read starts at the beginning of a bucket, because a chunk with an earlier key in that bucket can hold later entries.
 */
import { decodeExpiryChunk, encodeExpiryChunk } from "../../format/expiry-index.js";
import type { ExpiryEntry, ExpiryRunRecord } from "../../format/expiry-index.js";
import { expiryChunkKey, expiryRunKey } from "../../format/keys.js";
import { encodeJsonRecord } from "../../format/region-record.js";
import type { KvIterator, KvView } from "../../kv/engine.js";
import type { LocalRecord, OverlayParticipant } from "../../overlay/overlay.js";

/** The entries of a chunk expire within one aligned interval of this length. Part of the format. */
const BUCKET_MS = 1_000;
const CHUNK_ENTRIES = 128;
/** Most reads need few chunks, so slices start small and double. */
const SLICE_CHUNKS = { first: 4, most: 64 } as const;

interface Chunk {
  readonly sequence: number;
  readonly entries: ExpiryEntry[];
}

const earliestOf = (entries: readonly ExpiryEntry[]): number => Math.min(...entries.map(({ expiresAt }) => expiresAt));

/** Entries are stored in the same engine batch as the rows that they name. */
export class IndexRun implements OverlayParticipant {
  readonly id: number;
  /** The region that appends to it. */
  readonly regionId: number;
  entryCount: number;
  /** How many indexes include it: more than one after a split. */
  references = 0;
  /** The chunks that the engine may lack, oldest first. */
  readonly #buffered: Chunk[] = [];
  /** The buffered chunks that take more entries, by bucket. */
  readonly #open = new Map<number, Chunk>();

  constructor(id: number, regionId: number, entryCount: number) {
    this.id = id;
    this.regionId = regionId;
    this.entryCount = entryCount;
  }

  /** The caller must mark the run as dirty in the overlay. */
  append(entry: ExpiryEntry): void {
    const bucket = Math.floor(entry.expiresAt / BUCKET_MS);
    let chunk = this.#open.get(bucket);
    if (chunk === undefined) {
      chunk = { sequence: this.entryCount, entries: [] };
      this.#open.set(bucket, chunk);
      this.#buffered.push(chunk);
    }
    if (chunk.entries.push(entry) === CHUNK_ENTRIES) this.#open.delete(bucket);
    this.entryCount++;
  }

  collect(put: (key: string, value: LocalRecord) => void): () => void {
    const { length } = this.#buffered;
    this.#open.clear();
    for (const { sequence, entries } of this.#buffered)
      put(expiryChunkKey(this.id, earliestOf(entries), sequence), () => encodeExpiryChunk(entries));
    put(expiryRunKey(this.id), encodeJsonRecord({ entryCount: this.entryCount } satisfies ExpiryRunRecord));
    return () => void this.#buffered.splice(0, length);
  }

  /**
   * Reads the run as it is now. `chunks` has every entry that expires in [from, until] and the first one after that,
   * among others and in no order. Close `iterator` afterwards.
   */
  read(kv: KvView, from: number, until: number) {
    const start = expiryChunkKey(this.id, from - (from % BUCKET_MS), 0);
    const iterator = kv.iterate({ start, end: expiryRunKey(this.id) });
    return { iterator, chunks: readChunks([...this.#buffered], iterator, until) };
  }
}

async function* readChunks(buffered: readonly Chunk[], stored: KvIterator, until: number) {
  for (const { entries } of buffered) yield entries;
  for (let count: number = SLICE_CHUNKS.first; ; count = Math.min(2 * count, SLICE_CHUNKS.most)) {
    const rows = await stored.next(count);
    if (rows.length === 0) return;
    for (const { value } of rows) {
      const entries = decodeExpiryChunk(value);
      yield entries;
      if (earliestOf(entries) > until) return;
    }
  }
}
