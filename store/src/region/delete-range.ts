/**
 * Applies a range deletion. A small range is an ordinary write; a large one is deleted in batches while the region's
 * other work waits.
 */
import { toLatin1 } from "@rhea/common";
import type { Command } from "@rhea/proto";
import { DATA, namespaceRange } from "../format/keys.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import { inSlices, type KvEntry, type KvRange } from "../kv/engine.js";
import type { Region } from "./region.js";
import { writeRevision } from "./write-revision.js";

/** Above this size, even a few rows are deleted in batches. */
const FEW_BYTES = 256 << 10;
/** A scan that takes this long is charged to its user. */
const SLOW_MS = 50;

/**
 * Resolves to a function that publishes the deletion as the next revision. Call it synchronously with advancing the
 * applied index. Throws CORRUPTION.
 */
export async function deleteRange(
  region: Region,
  { key, endKey }: Command,
  user: number,
  onSlowWork: (ms: number) => void,
): Promise<() => void> {
  const { env, overlay, rangeDeletions } = region.context;
  const range = namespaceRange(DATA, toLatin1(key), toLatin1(endKey));
  const scan = <T>(work: () => Promise<T>): Promise<T> =>
    rangeDeletions.enqueue(user, async () => {
      const startMs = env.clock.monotonicMs();
      const result = await work();
      const tookMs = env.clock.monotonicMs() - startMs;
      if (tookMs >= SLOW_MS) onSlowWork(tookMs);
      return result;
    });
  const few = region.context.limits.rangeRows === 0 ? undefined : await scan(() => fewRows(region, range));
  if (region.state === "destroyed") return () => undefined;
  const before = region.changes.beginEntry();
  if (few !== undefined) {
    for (const row of few) before?.add(row);
    const rows = few.map((row) => ({ key: row.key, envelope: undefined }));
    return () => {
      // A state loaded from disk or a snapshot may already lack rows that its next entry deletes, so backups need the
      // whole range.
      const { changedKeys, revision } = region;
      const isFirstTracked = changedKeys.history(revision).fromRevision === revision;
      writeRevision(region, rows);
      if (isFirstTracked) changedKeys.begin(revision + 1)?.addRange(range);
    };
  }
  const onSlice = before && ((rows: readonly KvEntry[]) => record(region, rows));
  await region.runExclusive(async () => {
    const { keys, keyBytes } = await scan(() => overlay.clearRange(region.regionId, range, onSlice));
    region.load.wrote(keys, keyBytes);
    region.isAheadOfRevision = true;
  });
  return () => {
    region.isAheadOfRevision = false;
    region.revision++;
    region.changedKeys.begin(region.revision)?.addRange(range);
    region.size.onRangeDeleted(range);
  };
}

/** All rows of the range; undefined if they are many. */
async function fewRows({ context: { overlay, limits } }: Region, range: KvRange): Promise<KvEntry[] | undefined> {
  const rows: KvEntry[] = [];
  let bytes = 0;
  for await (const slice of inSlices(overlay.iterate(range), limits.rangeRows + 1)) {
    for (const row of slice) bytes += row.value.length;
    if (rows.push(...slice) > limits.rangeRows || bytes > FEW_BYTES) return undefined;
  }
  return rows;
}

function record(region: Region, rows: readonly KvEntry[]): void {
  for (const { key, value } of rows) decodeEnvelope(key, value);
  const replaced = rows.map(({ key, value }) => ({ key, before: value, after: undefined }));
  region.changes.record(region.revision + 1, replaced);
}
