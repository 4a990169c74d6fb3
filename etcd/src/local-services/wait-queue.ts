/**
 * The queue behind locks and elections. Each contender creates the key `NAME/LEASE_IN_HEX`, and the oldest key is the
 * owner. etcd's `concurrency` package uses the same keys, so `etcdctl lock` and these services exclude each other.
 */
import { CompareTarget, FilterType, SortOrder, SortTarget } from "@rhea/proto/etcd";
import type { CampaignRequest, LeaderKey, RangeRequestInit, ResponseHeader, TxnResponse } from "@rhea/proto/etcd";
import { CODE, EtcdError } from "../status.js";
import type { KeyspaceClient } from "./keyspace-client.js";

/** In seconds, for a request without a lease, as in etcd. Nothing renews that lease. */
const DEFAULT_TTL = 60;
/** An attempt waits up to 7 s for a leader. If all attempts to dequeue fail, the key lasts as long as its lease. */
const MAX_ATTEMPTS = { enqueue: 3, dequeue: 40 } as const;
const KEY_LOST = new EtcdError(CODE.unknown, "mutex: session is expired");

const withSuffix = (name: Uint8Array, suffix: string): Buffer => Buffer.concat([name, Buffer.from(suffix)]);
const firstKey = ({ responses }: TxnResponse, index: number) => responses[index]?.responseRange?.kvs[0];

export const queueRange = (name: Uint8Array) => ({ key: withSuffix(name, "/"), rangeEnd: withSuffix(name, "0") });

export const ownerQuery = (name: Uint8Array): RangeRequestInit => ({
  ...queueRange(name),
  sortTarget: SortTarget.BY_CREATE,
  sortOrder: SortOrder.ASCEND,
  limit: 1,
});

/**
 * Joins the queue, and calls `onAcquired` as its owner. If the wait fails or `onAcquired` throws, the key is removed,
 * unless it was already the owner before this call, or a later call has rewritten it.
 */
export async function acquire(
  client: KeyspaceClient,
  { name, value, lease: givenLease }: CampaignRequest,
  onAcquired: (entry: LeaderKey, header: ResponseHeader | null) => void,
): Promise<void> {
  const lease = givenLease === 0n ? (await client.grantLease(DEFAULT_TTL)).id : givenLease;
  const key = withSuffix(name, `/${lease.toString(16)}`);
  // A cancelled call must still learn whether it wrote the key.
  const writer = client.withoutCancellation();
  // Unlike etcd, this rewrites an existing key. It keeps its place, and its new mod revision fences off the cleanup of
  // an earlier call with this lease.
  const success = [
    { requestPut: { key, value, lease } },
    { requestRange: { key, keysOnly: true } },
    { requestRange: { ...ownerQuery(name), keysOnly: true } },
  ];
  const enqueued = await writer.retry(() => writer.txn({ success }), MAX_ATTEMPTS.enqueue);
  const own = firstKey(enqueued, 1);
  if (own === undefined) throw KEY_LOST;
  const entry = { name, key, lease, rev: own.createRevision };
  const isOwner = firstKey(enqueued, 2)?.createRevision === entry.rev;
  try {
    onAcquired(entry, isOwner ? enqueued.header : await waitForPredecessors(client, entry));
  } catch (error) {
    // An earlier call may have told the client that it is the owner.
    if (isOwner && own.version > 1) throw error;
    const compare = [{ key, target: CompareTarget.MOD, modRevision: own.modRevision }];
    await writer.retry(() => writer.txn({ compare, success: [{ requestDeleteRange: { key } }] }), MAX_ATTEMPTS.dequeue);
    throw error;
  }
}

/** Watches only the next older key, so a release wakes one waiter. Returns the header of the read that found none. */
async function waitForPredecessors(
  client: KeyspaceClient,
  { name, key, rev }: LeaderKey,
): Promise<ResponseHeader | null> {
  const compare = [{ key, target: CompareTarget.CREATE, createRevision: rev }];
  const requestRange = {
    ...ownerQuery(name),
    sortOrder: SortOrder.DESCEND,
    maxCreateRevision: rev - 1,
    keysOnly: true,
  };
  for (;;) {
    const read = await client.retry(() => client.txn({ compare, success: [{ requestRange }] }));
    if (!read.succeeded) throw KEY_LOST;
    const predecessor = firstKey(read, 0);
    if (predecessor === undefined) return read.header;
    const startRevision = (read.header?.revision ?? 0) + 1;
    await client.nextEvents({ key: predecessor.key, startRevision, filters: [FilterType.NOPUT] });
  }
}
