/**
 * Raises a keyspace's revision in its rows. That revision is the highest of 1, its compacted revision and its newest
 * version's.
 */
import { EMPTY_BYTES } from "@rhea/common";
import { ROW, leastRevisionOf } from "@rhea/etcd";
import { KEYSPACE_LOAD_LIMITS, KeyspaceRecord, KeyspaceState, keyspaceAt, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { KEYSPACES } from "../../format/keys.js";
import { decodeEnvelope, encodeEnvelope } from "../../format/value-envelope.js";
import type { Overlay } from "../../overlay/overlay.js";
import type { Region } from "../region.js";
import type { Row } from "../write-revision.js";

/**
 * The keyspace's record, compacted `margin` revisions ahead. Undefined if the region serves no keyspace. Throws
 * CORRUPTION.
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
