/** The statistics by which PD places keyspaces and the operator scales stores. */
import { loadOf, type KeyspaceUsageInit, type StoreStatsInit } from "@rhea/proto";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { Region } from "../region/region.js";
import { MovingMedian, MovingRate } from "./smoothing.js";

/** An idle keyspace with a smaller index is not listed. */
const MIN_INDEX_BYTES = 256 << 10;

/** Makes an estimate encodable as an unsigned integer. An infinite limit becomes 0. */
const wireBytes = (bytes: number): number => (bytes <= Number.MAX_SAFE_INTEGER ? Math.max(0, Math.round(bytes)) : 0);

/**
 * Returns a function that takes a sample, given the time since the last one. `activeMs` is the event loop's total busy
 * time.
 */
export function createPressureMeasure(
  engine: StoreEngineCore,
  activeMs: () => number = () => 0,
): (elapsedMs: number) => Pick<StoreStatsInit, "pressure" | "keyspaces"> {
  const rates = new WeakMap<Region, { readonly read: MovingRate; readonly write: MovingRate }>();
  const load = new MovingRate();
  const [calls, delay, busy] = [new MovingMedian(), new MovingMedian(), new MovingMedian()];
  let lastActiveMs = activeMs();
  return (elapsedMs) => {
    const { limitBytes, byRegion } = engine.keyspaces.all.indexSizes();
    const outOfSpace = engine.keyspaces.all.outOfSpace();
    const keyspaces: KeyspaceUsageInit[] = [];
    for (const region of engine.internals()) {
      const { regionId } = region;
      const indexBytes = byRegion.get(regionId);
      if (indexBytes === undefined) continue;
      const rate = rates.getOrInsertComputed(region, () => ({ read: new MovingRate(), write: new MovingRate() }));
      const { total } = region.load;
      const readLoad = rate.read.sample(loadOf(total.keysRead, total.bytesRead), elapsedMs);
      const writeLoad = rate.write.sample(loadOf(total.keysWritten, total.bytesWritten), elapsedMs);
      const isOutOfSpace = outOfSpace.has(regionId);
      if (isOutOfSpace || readLoad + writeLoad > 0 || indexBytes >= MIN_INDEX_BYTES)
        keyspaces.push({ regionId, indexBytes: wireBytes(indexBytes), readLoad, writeLoad, isOutOfSpace });
    }
    const { admission } = engine;
    const { keysRead, keysWritten, bytesRead, bytesWritten } = engine.totals();
    const busyMs = activeMs() - lastActiveMs;
    lastActiveMs += busyMs;
    const pressure = {
      indexBytes: wireBytes([...byRegion.values()].reduce((sum, bytes) => sum + bytes, 0)),
      indexLimitBytes: wireBytes(limitBytes),
      callBytes: calls.sample(wireBytes(admission.memory.usedBytes), elapsedMs),
      callLimitBytes: wireBytes(admission.memory.limitBytes),
      queueDelayMs: delay.sample(admission.queueDelayMs(), elapsedMs),
      busyPercent: busy.sample(Math.min(100, (100 * busyMs) / Math.max(1, elapsedMs)), elapsedMs),
      load: load.sample(loadOf(keysRead + keysWritten, bytesRead + bytesWritten), elapsedMs),
    };
    return { pressure, keyspaces };
  };
}
