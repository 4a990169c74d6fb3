/**
 * Recognizes the regions of keyspaces (virtual etcd clusters, one region each). PD has no record of keyspaces and goes
 * by key range alone, so a region matches also before its keyspace is created and after it is deleted.
 */
import { ALL_KEYSPACES, keyspaceAt } from "@rhea/proto";
import type { KeyRange } from "./pins.js";
import type { RegionView } from "./region.js";
import type { ClusterSettings } from "./settings.js";

/**
 * Minimum idle time before a merge, whatever `mergeAfterMs` is: enough for a new keyspace's first rows to be reported.
 */
const MIN_IDLE_MS = 15_000;

/** The name of the keyspace that has exactly this range, if any. */
export function keyspaceOf({ startKey, endKey }: KeyRange): string | undefined {
  return keyspaceAt(startKey, endKey);
}

/** Whether this key lies in the range reserved for keyspaces. */
export function isInKeyspaceRange(key: string): boolean {
  return key >= ALL_KEYSPACES.start && key < ALL_KEYSPACES.end;
}

/** Why a keyspace keeps the region out of merges; undefined if none does. A keyspace has one row at least. */
export function keyspaceMergeBlocker(region: RegionView, settings: ClusterSettings, nowMs: number): string | undefined {
  const name = keyspaceOf(region);
  if (name === undefined) return undefined;
  const { regionId, approximateKeys, approximateSize, quietSinceMs } = region;
  if (approximateKeys + approximateSize > 0) return `region ${regionId} holds keyspace ${name}: delete that first`;
  const neededMs = Math.max(settings.mergeAfterMs, MIN_IDLE_MS);
  const idleMs = quietSinceMs < 0 ? 0 : nowMs - quietSinceMs;
  if (idleMs >= neededMs) return undefined;
  const idle = `it has been idle for ${Math.floor(idleMs / 1000)} s of ${neededMs / 1000} s`;
  return `region ${regionId} is kept for keyspace ${name}: ${idle}, then PD merges it by itself`;
}
