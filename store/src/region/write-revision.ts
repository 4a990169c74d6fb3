/** Writes one revision's rows at apply, and notifies watches, lock waiters, backup tracking and load statistics. */
import { expiryOf } from "../format/value-envelope.js";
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
    if (region.load.wantsSample) sampleReplaced(region, key);
    region.context.overlay.put(key, envelope);
    if (region.intents.onWrite(key, envelope)) region.intentWaits.wake();
    region.lockWaits.onWrite(key, envelope);
    region.context.hotRanges.note(region, key, envelope?.length ?? 0);
    if (envelope === undefined) {
      region.load.delete(key.length);
      continue;
    }
    region.load.put(key.length + envelope.length);
    region.expiries.note(expiryOf(envelope));
  }
}

function sampleReplaced({ context, load }: Region, key: string): void {
  try {
    const replaced = context.overlay.get(key);
    if (replaced !== undefined) load.sampleReplaced(key.length + replaced.length);
  } catch {
    // A read error must not leave the entry half applied. The write counts as growth, and the next scan or read meets
    // the error again.
  }
}
