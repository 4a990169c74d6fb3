/**
 * Rechecks at apply which of the rows listed by the leader's TTL sweep are still expired. Deterministic across
 * replicas.
 */
import { toLatin1 } from "@rhea/common";
import type { StoreEnvironment } from "../../base/api.js";
import { eachInSlices } from "../../base/time-slices.js";
import { decodeEnvelope, expiryOf } from "../../format/value-envelope.js";
import type { KvEngine } from "../../kv/engine.js";

/** An entry examines no further row when it has read this many bytes. Changing that takes a feature level. */
export const STEP_BYTES = 2 << 20;

/**
 * Which of `rows` (engine keys) are expired at `timestamp`: they may have been written again since the leader saw them,
 * and be much larger now. `isTruncated`: some were not examined. Throws CORRUPTION. The keys are not checked against
 * the region's range, so the sweep must be proposed under the epoch in which it listed them.
 */
export async function findExpired(
  env: StoreEnvironment,
  state: Pick<KvEngine, "get">,
  rows: readonly Uint8Array[],
  timestamp: number,
): Promise<{ readonly keys: readonly string[]; readonly isTruncated: boolean }> {
  const found = { keys: [] as string[], isTruncated: false };
  let bytes = 0;
  const check = (row: Uint8Array): void => {
    found.isTruncated ||= bytes > STEP_BYTES;
    if (found.isTruncated) return;
    const key = toLatin1(row);
    const envelope = state.get(key);
    if (envelope === undefined) return;
    bytes += key.length + envelope.length;
    decodeEnvelope(key, envelope);
    if (expiryOf(envelope) <= timestamp) found.keys.push(key);
  };
  await eachInSlices(env, rows, check, () => undefined);
  return found;
}
