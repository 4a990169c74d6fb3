/** `keyspace import`: a running etcd, read at one revision, as the source of a new keyspace. */
import { isDeepStrictEqual } from "node:util";
import { RheaError } from "@rhea/common";
import type { LoadSource } from "@rhea/etcd/files";
import {
  Empty,
  EventType,
  LeaseLeasesResponse,
  LeaseRequest,
  LeaseTimeToLiveResponse,
  RangeRequest,
  RangeResponse,
  type KeyValue,
  type RangeRequestInit,
} from "@rhea/proto/etcd";
import type { CommandContext } from "../commands/context.js";
import type { Progress } from "../diagnostics.js";
import { EtcdClient, type FromOptions } from "./etcd-client.js";
import { readAccounts } from "./import-auth.js";
import { runLoad, type LoadOptions } from "./load.js";

interface ImportOptions extends LoadOptions, FromOptions {
  readonly force?: boolean;
}

const ZERO = Buffer.of(0);
const ALL_KEYS = { key: ZERO, rangeEnd: ZERO } as const;
/** etcd builds a page in memory whatever its size, so pages begin small and grow while values are small. */
const PAGE = { firstKeys: 16, maxKeys: 1_000, growth: 4, bytes: 8 << 20 };
const LEASE_CONCURRENCY = 32;

export async function importKeyspace(context: CommandContext, name: string, options: ImportOptions): Promise<void> {
  const etcd = new EtcdClient(context, options);
  try {
    await runLoad(context, name, options, (progress) => openSource(etcd, progress, options));
  } finally {
    etcd.close();
  }
}

const range = (etcd: EtcdClient, request: RangeRequestInit) =>
  etcd.call("KV/Range", RangeRequest.encode(request), RangeResponse);

async function openSource(etcd: EtcdClient, progress: Progress, options: ImportOptions): Promise<LoadSource> {
  const isEnabled = await etcd.logIn();
  const { header, count } = await range(etcd, { ...ALL_KEYS, countOnly: true });
  const { revision } = header;
  const readAuth = async () => (options.withoutAuth === true ? { users: [], roles: [] } : readAccounts(etcd));
  const accounts = await readAuth();
  progress.show("reading the leases");
  // List the leases after fixing the revision, so that every key's lease is either listed or has ended.
  const leases = await unexpiredLeases(etcd, await leaseIds(etcd));
  return {
    keyCount: count,
    auth: { isEnabled, revision: 1, ...accounts },
    leases,
    keys: () => keysAt(etcd, revision),
    async finish() {
      const newest = (await range(etcd, { key: ZERO, countOnly: true })).header.revision;
      let finding = newest > revision ? await writesBetween(etcd, revision, newest) : undefined;
      if (!isDeepStrictEqual(await readAuth(), accounts)) finding ??= "the source's users or roles changed meanwhile";
      if (finding === undefined) return Math.max(revision, newest);
      const what = `${finding}: it was read at revision ${revision} and is now at ${newest}`;
      if (options.force !== true)
        throw new RheaError("OPERATION_REFUSED", `${what}: stop its writers first, or add --force`);
      progress.warn(`WARNING: ${what}; the keyspace lacks those writes`, { revision, newest });
      return Math.max(revision, newest);
    },
    async endedLeases() {
      const remaining = new Set(await leaseIds(etcd));
      return leases.map(({ id }) => id).filter((id) => !remaining.has(id));
    },
  };
}

async function leaseIds(etcd: EtcdClient): Promise<bigint[]> {
  return (await etcd.call("Lease/LeaseLeases", Empty.encode({}), LeaseLeasesResponse)).leases.map(({ id }) => id);
}

async function unexpiredLeases(etcd: EtcdClient, ids: readonly bigint[]): Promise<LoadSource["leases"]> {
  const leases = [];
  for (let at = 0; at < ids.length; at += LEASE_CONCURRENCY) {
    const timeToLive = (id: bigint) =>
      etcd.call("Lease/LeaseTimeToLive", LeaseRequest.encode({ id }), LeaseTimeToLiveResponse);
    for (const { id, ttl, grantedTtl } of await Promise.all(ids.slice(at, at + LEASE_CONCURRENCY).map(timeToLive))) {
      // Import the granted TTL, not the remaining one, because each renewal resets a lease to this value.
      if (ttl >= 0) leases.push({ id, ttlSeconds: grantedTtl });
    }
  }
  return leases;
}

async function* keysAt(etcd: EtcdClient, revision: number): AsyncGenerator<KeyValue> {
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

/** Describes the writes to the source between two revisions. Undefined if the only changes were leases ending. */
async function writesBetween(etcd: EtcdClient, revision: number, newest: number): Promise<string | undefined> {
  // 0 stands for a put, and for the deletion of a key that had no lease.
  const ended = new Set<bigint>();
  try {
    await etcd.watch({ ...ALL_KEYS, startRevision: revision + 1, prevKv: true }, (events) => {
      for (const { type, prevKv } of events) ended.add(type === EventType.DELETE ? (prevKv?.lease ?? 0n) : 0n);
      return !ended.has(0n) && (events.at(-1)?.kv?.modRevision ?? 0) < newest;
    });
    const isWritten = ended.has(0n) || (await unexpiredLeases(etcd, [...ended])).length > 0;
    return isWritten ? "the source was written to meanwhile" : undefined;
  } catch (thrown) {
    return `the source has changed meanwhile, and does not say how (${RheaError.from(thrown).message})`;
  }
}
