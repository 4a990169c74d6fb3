/**
 * Writes one revision's rows at apply, and notifies watches, lock waiters, backup tracking and load statistics.
 *
 * It is synchronous, so readers and engine batches see all of the rows or none. The revision rises first, because the
 * listeners read it; new values must already be encoded for it. The caller must advance the applied index before it
 * yields, or a crash could replay the entry on top of its own rows.
 */
import type { Region } from "./region.js";

/** An engine key and its new envelope; undefined deletes it. */
export interface Row {
  readonly key: string;
  readonly envelope: Buffer | undefined;
}

/** Writes the region's next revision, all at once. `attemptId`: the cross-region transaction that it is part of. */
export function writeRevision(region: Region, rows: readonly Row[], attemptId?: string): void {
  region.revision++;
  region.changes.recordWrites(rows, attemptId);
  region.recentWrites.onWrite(rows);
  region.intentWaits.onWrite(rows);
  const tracked = region.changedKeys.begin(region.revision);
  for (const { key, envelope } of rows) {
    tracked?.add(key);
    region.context.overlay.put(key, envelope);
    if (region.intents.onWrite(key, envelope)) region.intentWaits.wake();
    region.lockWaits.onWrite(key, envelope);
    region.context.hotRanges.note(region, key, envelope?.length ?? 0);
    region.load.wrote(1, key.length + (envelope?.length ?? 0));
    region.size.onWrite(key, envelope);
    if (envelope !== undefined) region.context.expiryIndexes.onWrite(region, key, envelope);
  }
}
