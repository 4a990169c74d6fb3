/** Merges the in-memory write buffer's layers and the storage engine into one ordered, point-in-time iterator. */
import type { KvEntry, KvIterator, KvRange } from "../kv/engine.js";
import { lowerBound, type Layer } from "./layer.js";

interface LayerCursor {
  readonly layer: Layer;
  /** Next key's place; runs down when reversed. */
  at: number;
  /** First place outside the range in scan direction. */
  readonly stop: number;
}

/** A slice ends here, whatever the number of its rows: the engine's slices are bounded likewise. */
const SLICE_BYTES = 256 << 10;

/**
 * `layers`: oldest first, none of them changing any more. `engine`: a scan of the same range, begun in the same moment.
 */
export function mergeIterator(layers: readonly Layer[], engine: KvIterator, range: KvRange): KvIterator {
  const isReverse = range.reverse === true;
  const step = isReverse ? -1 : 1;
  const cursors = layers.map((layer) => openCursor(layer, range)).filter((cursor) => cursor.at !== cursor.stop);
  if (cursors.length === 0) return engine;
  let slice: KvEntry[] = [];
  let sliceAt = 0;
  let isEngineDone = false;

  const comesBefore = (a: string, b: string): boolean => (isReverse ? a > b : a < b);

  /** The next key in any layer, with its value from the newest layer. */
  const nextWritten = (): { key: string; value: Buffer | undefined } | undefined => {
    let best: string | undefined;
    let value: Buffer | undefined;
    for (const cursor of cursors) {
      if (cursor.at === cursor.stop) continue;
      const key = cursor.layer.keyAt(cursor.at);
      // Later cursors are newer layers: an equal key replaces.
      if (best === undefined || key === best || comesBefore(key, best)) {
        best = key;
        value = cursor.layer.get(key);
      }
    }
    return best === undefined ? undefined : { key: best, value };
  };
  const passWritten = (key: string): void => {
    for (const cursor of cursors) {
      if (cursor.at !== cursor.stop && cursor.layer.keyAt(cursor.at) === key) cursor.at += step;
    }
  };

  return {
    next: async (max) => {
      const rows: KvEntry[] = [];
      let writtenBytes = 0;
      while (rows.length < max && writtenBytes < SLICE_BYTES) {
        if (sliceAt >= slice.length && !isEngineDone) {
          // Return before fetching another engine slice, because the last one may have ended at its byte limit.
          if (rows.length > 0) break;
          slice = await engine.next(max);
          sliceAt = 0;
          isEngineDone = slice.length === 0;
        }
        const stored = slice[sliceAt];
        const written = nextWritten();
        if (stored !== undefined && (written === undefined || comesBefore(stored.key, written.key))) {
          rows.push(stored);
          sliceAt++;
          continue;
        }
        if (written === undefined) break;
        passWritten(written.key);
        if (stored?.key === written.key) sliceAt++;
        if (written.value === undefined) continue;
        rows.push({ key: written.key, value: written.value });
        writtenBytes += written.value.length;
      }
      return rows;
    },
    close: () => engine.close(),
  };
}

function openCursor(layer: Layer, range: KvRange): LayerCursor {
  const first = lowerBound(layer, range.start);
  const end = range.end === "" ? layer.size : lowerBound(layer, range.end);
  if (end <= first) return { layer, at: 0, stop: 0 };
  return range.reverse === true ? { layer, at: end - 1, stop: first - 1 } : { layer, at: first, stop: end };
}
