/**
 * A keyspace's leases and revision samples hold times of its region's clock. Mirrored ones are of another cluster's,
 * and behind a fence nobody could renew a lease. Both therefore restart when the fence opens.
 */
import { prefixRange, yieldBeforeLongStep } from "@rhea/common";
import { ROW } from "@rhea/etcd";
import { KeyspaceLease, KeyspaceRecord, keyspaceAt, toBytes } from "@rhea/proto";
import { KEYSPACES } from "../../format/keys.js";
import { decodeEnvelope, encodeEnvelope } from "../../format/value-envelope.js";
import { inSlices } from "../../kv/engine.js";
import type { Region } from "../region.js";
import type { Row } from "../apply/write-revision.js";

const SLICE_ROWS = 512;

function restartLease(value: Buffer, nowMs: number): Uint8Array {
  const { ttlSeconds } = KeyspaceLease.decode(value);
  return toBytes(KeyspaceLease, { ttlSeconds, endsAt: nowMs + 1_000 * ttlSeconds });
}

function restartSamples(value: Buffer, nowMs: number): Uint8Array {
  const record = KeyspaceRecord.decode(value);
  const shiftMs = nowMs - (record.revisionSamples.at(-1)?.atMs ?? nowMs);
  const revisionSamples = record.revisionSamples.map((each) => ({ ...each, atMs: Math.max(0, each.atMs + shiftMs) }));
  return toBytes(KeyspaceRecord, { ...record, revisionSamples });
}

/** The rows to write as the region's next revision. Throws CORRUPTION. */
export async function restartedKeyspaceRows({ context, descriptor, revision, time }: Region): Promise<Row[]> {
  const rows: Row[] = [];
  if (keyspaceAt(descriptor.start, descriptor.end) === undefined) return rows;
  for (const [kind, restart] of [
    [ROW.lease, restartLease],
    [ROW.record, restartSamples],
  ] as const) {
    const start = KEYSPACES + descriptor.start + kind;
    for await (const slice of inSlices(context.overlay.iterate(prefixRange(start)), SLICE_ROWS)) {
      for (const { key, value } of slice)
        rows.push({
          key,
          envelope: encodeEnvelope(key, restart(decodeEnvelope(key, value), time.timestamp), revision + 1),
        });
      await yieldBeforeLongStep(context.env.scheduler);
    }
  }
  return rows;
}
