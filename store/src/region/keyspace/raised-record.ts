/**
 * Raises an etcd keyspace's revision after a recovery that may have lost writes, so that no revision is used twice. The
 * revision is derived from the rows, and is at least the compacted one. Raising that therefore raises both, and makes
 * watchers list again. It runs at apply, and reads only replicated state.
 */
import { EMPTY_BYTES } from "@rhea/common";
import { ROW, leastRevisionOf } from "@rhea/etcd";
import { KEYSPACE_LOAD_LIMITS, KeyspaceRecord, KeyspaceState, keyspaceAt, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { KEYSPACES } from "../../format/keys.js";
import { decodeEnvelope, encodeEnvelope } from "../../format/value-envelope.js";
import type { Overlay } from "../../overlay/overlay.js";
import type { Region } from "../region.js";
import type { Row } from "../apply/write-revision.js";

/**
 * Returns the keyspace's record, compacted `margin` revisions ahead, or undefined if the region serves no keyspace. The
 * caller writes it as the region's next revision, and reloads the keyspace. Throws CORRUPTION.
 */
export async function raisedKeyspaceRecord(region: Region, margin: number): Promise<Row | undefined> {
  const { overlay } = region.context;
  const { start, end } = region.descriptor;
  const key = KEYSPACES + start + ROW.record;
  const stored = keyspaceAt(start, end) === undefined ? undefined : overlay.get(key);
  const record = stored && KeyspaceRecord.decode(decodeEnvelope(key, stored));
  if (record?.state !== KeyspaceState.KEYSPACE_SERVING) return undefined;
  const current = Math.max(1, leastRevisionOf(record), await newestRevision(overlay, KEYSPACES + start + ROW.version));
  const compactedRevision = Math.max(current, Math.min(current + margin, KEYSPACE_LOAD_LIMITS.revision));
  const value = toBytes(KeyspaceRecord, { ...record, compactedRevision, sweepFrom: EMPTY_BYTES, sweepsAgain: false });
  return { key, envelope: encodeEnvelope(key, value, region.revision + 1) };
}

async function newestRevision(overlay: Overlay, prefix: string): Promise<number> {
  const iterator = overlay.iterate({ start: prefix, end: `${prefix}\xff`, reverse: true });
  try {
    const [row] = await iterator.next(1);
    return row === undefined ? 0 : KeyValue.decode(decodeEnvelope(row.key, row.value)).modRevision;
  } finally {
    await iterator.close();
  }
}
