/** Sorts the overlay's layers and copies them into an engine batch, in slices between which the event loop runs. */
import type { KvBatch } from "../kv/engine.js";
import { MapLayer, type Layer } from "./layer.js";

/**
 * A record's bytes, or a function that encodes them while the batch is built. Undefined deletes the record. The
 * function may run after later entries have been applied, so it must encode state that was captured in `collect`.
 */
export type LocalRecord = Buffer | (() => Buffer) | undefined;

export interface Slicing {
  /** How many small rows the next slice may copy. */
  rows(): number;
  /** Awaited between slices. */
  pause(): Promise<void>;
}

/** Copying this much of a value takes as long as adding a row. */
const BYTES_PER_ROW = 1_024;
/** Merging the sorted runs of a larger layer would stall the event loop. Only a backlog has such layers. */
const MAX_SORTED_KEYS = 32_768;

/**
 * Adds `layers`, oldest first, and then `records`, so that the last write of a key wins. Neighbouring keys share their
 * path through LevelDB's skip list, so each layer goes in key order.
 */
export async function fillBatch(
  batch: KvBatch,
  layers: readonly Layer[],
  records: ReadonlyMap<string, LocalRecord>,
  slicing: Slicing,
): Promise<void> {
  for (const layer of layers) {
    if (!(layer instanceof MapLayer) || layer.size > MAX_SORTED_KEYS) continue;
    while (!layer.sortSome(2 * slicing.rows())) await slicing.pause();
  }
  let rowsLeft = slicing.rows();
  for (const writes of [...layers.map((layer) => layer.entries()), records]) {
    for (const [key, record] of writes) {
      const value = typeof record === "function" ? record() : record;
      const rows = 1 + (value?.length ?? 0) / BYTES_PER_ROW;
      if ((rowsLeft -= rows) < 0) {
        await slicing.pause();
        rowsLeft = slicing.rows() - rows;
      }
      if (value === undefined) batch.delete(key);
      else batch.put(key, value);
    }
  }
}
