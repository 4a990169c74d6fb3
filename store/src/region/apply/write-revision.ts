/**
 * Writes one revision's rows at apply, and notifies watches, lock waiters, backup tracking and load statistics.
 *
 * It is synchronous, so readers and engine batches see all of the rows or none. The revision rises first, because the
 * listeners read it; new values must already be encoded for it.
 */
import { InvariantError } from "@rhea/common";
import { DATA } from "../../format/keys.js";
import { keepsHistory } from "../history/versions.js";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";

/** An engine key and its new envelope; undefined deletes it. */
export interface Row {
  readonly key: string;
  readonly envelope: Buffer | undefined;
}

export const deletion = (key: string): Row => ({ key, envelope: undefined });

/**
 * Writes the region's next revision, all at once. `attemptId`: the cross-region transaction that it is part of.
 * `history`: the rows that record it, which watches must not take for further keys of the write. Throws
 * InvariantError without them if a value has history, which means that its command has not declared the write.
 */
export function writeRevision(
  region: Region,
  state: ReplicatedState,
  rows: readonly Row[],
  attemptId?: string,
  history?: readonly Row[],
): void {
  if (history === undefined && !state.policies.isEmpty)
    for (const { key } of rows)
      if (key.startsWith(DATA) && state.policies.at(key.slice(1)).some(keepsHistory))
        throw new InvariantError(`region ${region.regionId}: a write of a value with history would leave no version`);
  state.revision++;
  region.changes.recordWrites(rows, attemptId);
  region.recentWrites.onWrite(rows);
  region.intentWaits.onWrite(rows);
  const tracked = region.changedKeys.begin(region.revision);
  for (const { key, envelope } of history === undefined || history.length === 0 ? rows : rows.concat(history)) {
    tracked?.add(key);
    region.context.overlay.put(key, envelope);
    if (state.intents.onWrite(key, envelope)) region.intentWaits.wake();
    state.policies.onWrite(key, envelope);
    region.lockWaits.onWrite(key, envelope);
    region.context.hotRanges.note(region, key, envelope?.length ?? 0);
    region.load.wrote(1, key.length + (envelope?.length ?? 0));
    region.size.onWrite(key, envelope);
    if (envelope !== undefined) region.context.expiryIndexes.onWrite(region, key, envelope);
  }
}
