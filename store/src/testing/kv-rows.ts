import { inSlices, type KvEngine, type KvEntry, type KvIterator } from "../kv/engine.js";

/** Writes one batch. Text is Latin-1, and `undefined` deletes. */
export function writeRows(engine: KvEngine, rows: Record<string, Uint8Array | string | undefined>): Promise<void> {
  const batch = engine.batch();
  for (const [key, value] of Object.entries(rows)) {
    if (value === undefined) batch.delete(key);
    else batch.put(key, typeof value === "string" ? Buffer.from(value, "latin1") : value);
  }
  return engine.write(batch);
}

/** Reads an iterator to its end, `sliceRows` at a time, and closes it. */
export async function readRows(iterator: KvIterator, sliceRows: number): Promise<KvEntry[]> {
  return (await Array.fromAsync(inSlices(iterator, sliceRows))).flat();
}
