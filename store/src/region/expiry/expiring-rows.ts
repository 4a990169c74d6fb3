/** Reads the rows that may have a TTL, in slices. Callers yield between slices. Everything throws CORRUPTION. */
import { isInRange, type KeyRange } from "@rhea/common";
import { userKeyOf } from "@rhea/proto";
import { SLICE_MS } from "../../base/time-slices.js";
import { rowRanges } from "../../format/keys.js";
import { decodeEnvelope } from "../../format/value-envelope.js";
import { inSlices, type KvEntry, type KvView } from "../../kv/engine.js";
import type { RegionView } from "../view.js";

const SLICE_ROWS = 512;
const SLICE_BYTES = 256 << 10;
/** With more keys in its index, a region is scanned, because each point read may cost a disk read. */
const MAX_POINT_READS = 16_384;

/** Whether an engine key belongs to a range of user keys. */
export const isRowIn = (key: string, { start, end }: KeyRange): boolean => isInRange(userKeyOf(key), start, end);

/** Gives every row of the region that has a TTL, and possibly others. */
export async function* expiringRows(region: RegionView, state: KvView): AsyncGenerator<KvEntry[]> {
  const { regionId, descriptor, context, expiries } = region;
  if (!context.expiryIndexes.isComplete(regionId)) return yield* scanRows(state, descriptor);
  const keys = new Set<string>();
  for await (const entries of context.expiryIndexes.read(regionId, expiries.earliest ?? 0, Infinity)) {
    for (const { key } of entries) if (isRowIn(key, descriptor)) keys.add(key);
    if (keys.size > MAX_POINT_READS) break;
    yield [];
  }
  yield* keys.size > MAX_POINT_READS ? scanRows(state, descriptor) : readRows(region, state, [...keys]);
}

/** Gives all rows in a range of user keys. */
export async function* scanRows(state: KvView, range: KeyRange): AsyncGenerator<KvEntry[], void> {
  for (const engineRange of rowRanges(range)) {
    for await (const rows of inSlices(state.iterate(engineRange), SLICE_ROWS)) {
      for (const { key, value } of rows) decodeEnvelope(key, value);
      yield rows;
    }
  }
}

/** Gives the rows that exist under these engine keys. */
export async function* readRows(region: RegionView, state: KvView, keys: readonly string[]): AsyncGenerator<KvEntry[]> {
  const { clock } = region.context.env;
  const newSlice = () => ({ rows: [] as KvEntry[], bytes: 0, untilMs: clock.monotonicMs() + SLICE_MS });
  let slice = newSlice();
  for (const [at, key] of keys.entries()) {
    if (at % SLICE_ROWS === 0) await region.context.overlay.prefetch(keys.slice(at, at + SLICE_ROWS), "normal");
    const value = state.get(key);
    if (value !== undefined) {
      decodeEnvelope(key, value);
      slice.rows.push({ key, value });
      slice.bytes += value.length;
    }
    if (slice.bytes < SLICE_BYTES && clock.monotonicMs() < slice.untilMs) continue;
    yield slice.rows;
    slice = newSlice();
  }
  yield slice.rows;
}
