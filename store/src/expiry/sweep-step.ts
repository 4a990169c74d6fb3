/** What one entry of a sweep deletes. The same on every replica. */
import { toLatin1 } from "@rhea/common";
import type { StoreEnvironment } from "../engine/api.js";
import { eachInSlices } from "../engine/pacer.js";
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import type { KvEngine } from "../kv/engine.js";

/** An entry looks at no further row when it has read so many bytes. Changing that takes a feature level. */
export const STEP_BYTES = 2 << 20;

/**
 * Which of `rows` (engine keys) are expired at `stamp`: they may have been written again since the leader saw them, and be much larger now.
 * `isCutShort`: some were not looked at. Throws CORRUPTION.
 */
export async function findExpired(
  env: StoreEnvironment,
  state: Pick<KvEngine, "get">,
  rows: readonly Uint8Array[],
  stamp: number,
): Promise<{ readonly keys: readonly string[]; readonly isCutShort: boolean }> {
  const found = { keys: [] as string[], isCutShort: false };
  let bytes = 0;
  const look = (row: Uint8Array): void => {
    found.isCutShort ||= bytes > STEP_BYTES;
    if (found.isCutShort) return;
    const key = toLatin1(row);
    const envelope = state.get(key);
    if (envelope === undefined) return;
    bytes += key.length + envelope.length;
    decodeEnvelope(key, envelope);
    if (expiryOf(envelope) <= stamp) found.keys.push(key);
  };
  await eachInSlices(env, rows, look, () => undefined);
  return found;
}
