/**
 * Detects write batches that the storage engine lost silently. Batch n carries a marker that lists the regions of
 * batches n and n - 1, so a lost batch shows at startup as a gap, along with the affected regions.
 */
import { BATCH_MARKER_RANGE, sequenceOfKey, batchMarkerKey } from "../format/keys.js";
import { encodeJsonRecord, decodeJsonRecord } from "../format/region-record.js";
import { inSlices, type KvBatch, type KvEngine, type KvRange } from "../kv/engine.js";
import { NO_KEYS } from "../kv/range-set.js";

/**
 * A marker is obsolete after this many bytes of later batches, because its batch has then left the engine's own log.
 * That log holds two write buffers, and the rest is a margin.
 */
const retainedBytes = ({ writeBufferBytes = 0 }: KvEngine): number => Math.max(128 << 20, 4 * writeBufferBytes);
/**
 * Above this many markers, the engine is told to flush its log into tables, from which no batch can vanish unnoticed.
 */
const MAX_MARKERS = 20_000;

type Split = readonly [child: number, parent: number];

interface Marker {
  readonly own: readonly number[];
  readonly previous: readonly number[];
  /** Regions that began with the batch, each with the one that it split off from. */
  readonly splits?: readonly Split[];
  /** Bytes of the batch. */
  readonly bytes: number;
  /**
   * The oldest marker that must exist; earlier ones may have been deleted. Older builds omit it, and then all markers
   * are checked.
   */
  readonly first?: number;
}

/** The result of checking the markers at startup. */
export type MarkerCheck =
  | { readonly kind: "whole" }
  /** These regions may have lost writes. */
  | { readonly kind: "lost"; readonly regions: ReadonlySet<number>; readonly sequence: number }
  /** Several consecutive batches are missing, so any region may have lost writes. */
  | { readonly kind: "lostAny"; readonly sequence: number };

/** Writes the markers of a store's batches and forgets old ones. */
export class BatchMarkers {
  readonly #kv: KvEngine;
  #sequence: number;
  #previous: readonly number[];
  /** The splits in the next batch. */
  #splits: Split[] = [];
  /** The oldest marker that must exist. Earlier ones are deleted once a durable marker records this number. */
  #first: number;
  /** No marker is left before this one. */
  #clearedTo = 0;
  /** Bytes of the batches after `#countedFrom`. */
  #bytes = 0;
  #countedFrom: number;
  #isPruning = false;

  /** `first` and `newest` are the oldest required marker and the newest marker found at startup. */
  constructor(kv: KvEngine, first = 0, newest?: FoundMarker) {
    this.#kv = kv;
    this.#first = first;
    this.#sequence = newest?.sequence ?? 0;
    this.#previous = newest?.marker.own ?? [];
    this.#countedFrom = this.#sequence;
  }

  /**
   * Records that the next batch makes `child` out of a part of `parent`. A merge uses it too, with its target as
   * `child` and its source as `parent`.
   */
  markSplit(child: number, parent: number): void {
    this.#splits.push([child, parent]);
  }

  /**
   * Adds the next marker to `batch`, which changes `regions` and has `bytes`. Call the returned function once this
   * batch and all earlier ones are durable.
   */
  mark(batch: KvBatch, regions: readonly number[], bytes: number): () => void {
    const sequence = ++this.#sequence;
    const first = this.#first;
    const splits = this.#splits.length === 0 ? {} : { splits: this.#splits };
    const marker: Marker = { own: regions, previous: this.#previous, ...splits, bytes, first };
    this.#splits = [];
    batch.put(batchMarkerKey(sequence), encodeJsonRecord(marker));
    this.#previous = regions;
    return () => this.#onDurable(sequence, first, bytes);
  }

  /**
   * Records with the next batch that the gap was handled, so that a later startup does not report it again. Call it
   * only once the affected peers are durably marked corrupt, or a crash could hide the loss.
   */
  settle(check: MarkerCheck): void {
    if (check.kind !== "whole") this.#beginAt(check.sequence + 1);
  }

  #onDurable(sequence: number, first: number, bytes: number): void {
    if (sequence > this.#countedFrom) this.#bytes += bytes;
    if (this.#isPruning) return;
    if (first > this.#clearedTo) {
      this.#forget(async () => {
        await this.#kv.clearRange(BATCH_MARKER_RANGE.start, batchMarkerKey(first));
        this.#clearedTo = first;
      });
    } else if (sequence - first >= MAX_MARKERS) {
      this.#forget(async () => {
        await this.#kv.reclaim(NO_KEYS.start, NO_KEYS.end);
        this.#beginAt(sequence);
      });
    } else if (this.#bytes >= retainedBytes(this.#kv)) {
      this.#beginAt(this.#countedFrom);
    }
  }

  #beginAt(first: number): void {
    this.#first = first;
    this.#countedFrom = this.#sequence;
    this.#bytes = 0;
  }

  #forget(work: () => Promise<void>): void {
    this.#isPruning = true;
    // Errors are ignored, because a failed or closed engine also fails its next batch.
    const end = (): void => void (this.#isPruning = false);
    work().then(end, end);
  }
}

/**
 * Reads the markers and checks them for gaps, one by one: there may be very many. Throws CORRUPTION where one is
 * unreadable.
 */
export async function openBatchMarkers(kv: KvEngine): Promise<{ markers: BatchMarkers; check: MarkerCheck }> {
  let newest: FoundMarker | undefined;
  for await (const found of read(kv, { ...BATCH_MARKER_RANGE, reverse: true }, 1)) {
    newest = found;
    break;
  }
  const lost = new Set<number>();
  let lostSequence = 0;
  let isAnyLost = false;
  let first: number | undefined;
  const counted = newest?.marker.first;
  // The oldest required marker must exist too, but older builds do not record it. Batches are numbered from 1.
  let expected = counted === undefined ? undefined : Math.max(counted, 1);
  const start = batchMarkerKey(counted ?? 0);
  for await (const { sequence, marker } of read(kv, { start, end: BATCH_MARKER_RANGE.end }, 1_000)) {
    first ??= sequence;
    const missing = sequence - (expected ?? sequence);
    if (missing > 0) lostSequence = sequence - 1;
    if (missing > 1) isAnyLost = true;
    if (missing === 1) for (const region of marker.previous) lost.add(region);
    for (const [child, parent] of marker.splits ?? []) if (lost.has(parent)) lost.add(child);
    expected = sequence + 1;
  }
  const markers = new BatchMarkers(kv, first, newest);
  if (lostSequence === 0) return { markers, check: { kind: "whole" } };
  const sequence = lostSequence;
  return { markers, check: isAnyLost ? { kind: "lostAny", sequence } : { kind: "lost", regions: lost, sequence } };
}

interface FoundMarker {
  readonly sequence: number;
  readonly marker: Marker;
}

async function* read(kv: KvEngine, range: KvRange, slice: number): AsyncGenerator<FoundMarker> {
  for await (const rows of inSlices(kv.iterate(range), slice)) {
    for (const { key, value } of rows) {
      const sequence = sequenceOfKey(key);
      yield { sequence, marker: decodeJsonRecord(value, `marker ${sequence}`) as Marker };
    }
  }
}
