/**
 * The handlers of etcd's `v3electionpb.Election` service. "Leader" means the client that won the election, not a raft
 * leader.
 */
import * as pb from "@rhea/proto/etcd";
import { CODE, EtcdError, decode } from "../status.js";
import type { ServiceCall } from "./service-call.js";
import { acquire, ownerQuery, queueRange } from "./wait-queue.js";

/** jetcd compares these texts. */
const NOT_LEADER = new EtcdError(CODE.unknown, "election: not leader");
const NO_LEADER = new EtcdError(CODE.unknown, "election: no leader");
const MISSING_LEADER = new EtcdError(CODE.unknown, '"leader" field must be provided');

/** Applies the operation only if the campaign's key still exists. */
const ifCurrent = ({ key, rev }: pb.LeaderKey, operation: pb.RequestOpInit): pb.TxnRequestInit => ({
  compare: [{ key, target: pb.CompareTarget.CREATE, createRevision: rev }],
  success: [operation],
});

export async function campaign(call: ServiceCall, request: Uint8Array): Promise<void> {
  await acquire(call.client, decode(pb.CampaignRequest, request), (leader, header) =>
    call.send(pb.CampaignResponse, { header, leader }),
  );
}

export async function proclaim(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { leader, value } = decode(pb.ProclaimRequest, request);
  if (leader === null) throw MISSING_LEADER;
  // A key without a lease would lead forever.
  const requestPut = { key: leader.key, value, lease: leader.lease, ignoreLease: leader.lease === 0n };
  const { header, succeeded } = await call.client.txn(ifCurrent(leader, { requestPut }));
  if (!succeeded) throw NOT_LEADER;
  call.send(pb.HeaderResponse, { header });
}

export async function resign(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { leader } = decode(pb.ResignRequest, request);
  if (leader === null) throw MISSING_LEADER;
  const { header } = await call.client.txn(ifCurrent(leader, { requestDeleteRange: { key: leader.key } }));
  call.send(pb.HeaderResponse, { header });
}

export async function getLeader(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { header, kvs } = await call.client.range(ownerQuery(decode(pb.LeaderRequest, request).name));
  if (kvs.length === 0) throw NO_LEADER;
  call.send(pb.LeaderResponse, { header, kv: kvs[0] });
}

/** Streams the current leader and each value that it proclaims, then those of its successors. */
export async function observe(call: ServiceCall, request: Uint8Array): Promise<void> {
  const { name } = decode(pb.LeaderRequest, request);
  const { client } = call;
  let sentRevision = 0;
  for (;;) {
    const { header, kvs } = await client.retry(() => client.range(ownerQuery(name)));
    const readRevision = header?.revision ?? 0;
    const firstCampaign = { ...queueRange(name), startRevision: readRevision + 1, filters: [pb.FilterType.NODELETE] };
    const leader = kvs[0] ?? (await client.nextEvents(firstCampaign)).events[0]?.kv;
    if (!leader) continue;
    for await (const kv of versionsOf(call, leader, readRevision)) {
      // After a compaction, the same version is read again.
      if (kv.modRevision === sentRevision) continue;
      sentRevision = kv.modRevision;
      call.send(pb.LeaderResponse, { header: { ...header, revision: Math.max(readRevision, sentRevision) }, kv });
      await call.drained();
    }
  }
}

/** Yields `first` and the later versions of its key, until the key is deleted or the watcher is cancelled. */
async function* versionsOf(
  { client }: ServiceCall,
  first: pb.KeyValue,
  readRevision: number,
): AsyncGenerator<pb.KeyValue> {
  yield first;
  let revision = Math.max(readRevision, first.modRevision);
  for (;;) {
    const { events } = await client.nextEvents({ key: first.key, startRevision: revision + 1 });
    if (events.length === 0) return;
    for (const { type, kv } of events) {
      if (type === pb.EventType.DELETE || kv === null) return;
      revision = kv.modRevision;
      yield kv;
    }
  }
}
