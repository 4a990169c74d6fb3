/** Reads the revisions, keys and leases of a running etcd. */
import { RheaError } from "@rhea/common";
import type { ImageLease } from "@rhea/etcd/files";
import {
  Empty,
  LeaseLeasesResponse,
  LeaseRequest,
  LeaseTimeToLiveResponse,
  RangeRequest,
  RangeResponse,
  type KeyValue,
  type RangeRequestInit,
  type ResponseHeader,
} from "@rhea/proto/etcd";
import type { EtcdClient } from "./etcd-client.js";

const ZERO = Buffer.of(0);
export const ALL_KEYS = { key: ZERO, rangeEnd: ZERO } as const;
/** etcd builds a page in memory whatever its size, so pages begin small and grow while values are small. */
const PAGE = { firstKeys: 16, maxKeys: 1_000, growth: 4, bytes: 8 << 20 };
const LIST_ATTEMPTS = 10;
const LEASE_CONCURRENCY = 32;

const range = (etcd: EtcdClient, request: RangeRequestInit) =>
  etcd.call("KV/Range", RangeRequest.encode(request), RangeResponse);

/** A linearizable read of the newest revision. */
export async function currentHeader(etcd: EtcdClient): Promise<ResponseHeader> {
  return (await range(etcd, { key: ZERO, countOnly: true })).header;
}

/** Walks etcd's whole index. */
export async function countKeys(etcd: EtcdClient): Promise<{ revision: number; keyCount: number }> {
  const { header, count } = await range(etcd, { ...ALL_KEYS, countOnly: true });
  return { revision: header.revision, keyCount: count };
}

/** etcd's compacted revision, if that is above `known`. */
export async function compactionAfter(etcd: EtcdClient, known: number): Promise<number | undefined> {
  const revision = Math.max(1, known);
  try {
    await range(etcd, { key: ZERO, countOnly: true, revision });
  } catch (thrown) {
    if (RheaError.from(thrown).code !== "COMPACTED") throw thrown;
    // Only a watch names the revision. It comes second, because etcd reads all history for one that is not compacted.
    for await (const { created, compactRevision } of etcd.watch({ key: ZERO, startRevision: revision }))
      if (compactRevision > 0 || !created) return compactRevision || undefined;
  }
  return undefined;
}

/** A member lists leases from its own state, so the list counts only after a linearizable read on that member. */
export async function leaseIds(etcd: EtcdClient): Promise<bigint[]> {
  const caughtUp = new Set<number>();
  for (let attempt = 0; attempt < LIST_ATTEMPTS; attempt++) {
    caughtUp.add((await currentHeader(etcd)).memberId);
    const { header, leases } = await etcd.call("Lease/LeaseLeases", Empty.encode({}), LeaseLeasesResponse);
    if (caughtUp.has(header.memberId)) return leases.map(({ id }) => id);
  }
  throw new RheaError("OPERATION_REFUSED", "each call reaches another member of etcd: name the members in --from");
}

/** Those that are not revoked yet, each with its granted TTL, to which a renewal resets it. */
export async function readLeases(etcd: EtcdClient, ids: readonly bigint[]): Promise<ImageLease[]> {
  const timeToLive = (id: bigint) =>
    etcd.call("Lease/LeaseTimeToLive", LeaseRequest.encode({ id }), LeaseTimeToLiveResponse);
  const leases = [];
  for (let at = 0; at < ids.length; at += LEASE_CONCURRENCY) {
    for (const { id, grantedTtl } of await Promise.all(ids.slice(at, at + LEASE_CONCURRENCY).map(timeToLive)))
      if (grantedTtl > 0) leases.push({ id, ttlSeconds: grantedTtl });
  }
  return leases;
}

/** Rejects with COMPACTED if etcd compacts the revision meanwhile. */
export async function* keysAt(etcd: EtcdClient, revision: number): AsyncGenerator<KeyValue> {
  let key: Uint8Array = ZERO;
  for (let limit = PAGE.firstKeys; ;) {
    let page: RangeResponse;
    try {
      page = await range(etcd, { key, rangeEnd: ZERO, revision, limit });
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (code === "COMPACTED") throw new RheaError(code, `${message}: stop its writers first`, { cause: thrown });
      if (limit === 1 || (code !== "BATCH_TOO_LARGE" && code !== "DEADLINE_EXCEEDED")) throw thrown;
      limit = Math.ceil(limit / PAGE.growth ** 2);
      continue;
    }
    yield* page.kvs;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    key = Buffer.concat([last.key, ZERO]);
    const bytes = page.kvs.reduce((sum, one) => sum + one.key.length + one.value.length, 0);
    limit = Math.min(PAGE.maxKeys, limit * PAGE.growth, Math.ceil((limit * PAGE.bytes) / bytes));
  }
}
