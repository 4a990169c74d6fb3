/**
 * `keyspace import`: a running etcd, read at one revision, as the source of a new keyspace. Nothing stops etcd's
 * writers, so `finish` checks for changes before the keyspace opens. Any write, new lease or change of users fails the
 * import, unless `--force` is given. Keys that ended with their leases are tolerated, since that needs no writer.
 */
import { RheaError } from "@rhea/common";
import type { LoadSource } from "@rhea/etcd/files";
import { EventType, type KeyValue } from "@rhea/proto/etcd";
import type { CommandContext } from "../commands/context.js";
import type { Progress } from "../diagnostics.js";
import { EtcdClient, type FromOptions } from "./etcd-client.js";
import { ALL_KEYS, countKeys, currentHeader, keysAt, leaseIds, readLeases } from "./etcd-reads.js";
import { follow } from "./follow.js";
import { authVersion, readAccounts } from "./import-auth.js";
import { runLoad, type LoadOptions } from "./load.js";
import { SnapshotDownload } from "./snapshot-download.js";
import { warnOfV2 } from "./source-warnings.js";

interface ImportOptions extends LoadOptions, FromOptions {
  readonly force?: boolean;
  readonly follow?: boolean;
}

type Contents = Omit<LoadSource, "finish"> & { readonly revision: number };

export async function importKeyspace(context: CommandContext, name: string, options: ImportOptions): Promise<void> {
  if (options.follow === true) checkFollowFlags(options);
  const etcd = new EtcdClient(context, options);
  const download = new SnapshotDownload(context, etcd);
  try {
    if (options.follow === true) await follow(context, etcd, name, options);
    else await runLoad(context, name, options, (progress) => openSource(etcd, download, progress, options));
  } finally {
    download.close();
    etcd.close();
  }
}

function checkFollowFlags({ force, withoutHistory, bumpRevision, withoutAuth, passwordsFile }: ImportOptions): void {
  const invalid = (why: string) => new RheaError("INVALID_ARGUMENT", `--follow ${why}`);
  if (force === true || withoutHistory === true || (bumpRevision ?? "1") !== "1")
    throw invalid("keeps every write and revision, so it takes no --force, --without-history or --bump-revision");
  if (withoutAuth === true || passwordsFile !== undefined)
    throw invalid("leaves users and roles to rheactl keyspace cutover: pass --without-auth or --passwords-file there");
}

async function openSource(
  etcd: EtcdClient,
  download: SnapshotDownload,
  progress: Progress,
  options: ImportOptions,
): Promise<LoadSource> {
  const isAuthEnabled = await etcd.logIn();
  await warnOfV2(etcd, progress);
  const readAuthVersion = async () => (options.withoutAuth === true ? "" : authVersion(etcd));
  const authBefore = await readAuthVersion();
  let contents: Contents;
  try {
    contents = await download.read(progress);
    if (contents.auth === undefined) throw new Error("it does not record auth");
  } catch (thrown) {
    download.close();
    contents = await readThroughApi(etcd, isAuthEnabled, options);
    progress.warn(
      `history and passwords are left out, because they need a snapshot: ${RheaError.from(thrown).message}`,
    );
  }
  const { revision, leases } = contents;
  let late: KeyValue[] | string = [];
  return {
    ...contents,
    async finish() {
      const newest = (await currentHeader(etcd)).revision;
      if (newest > revision) late = await expiriesBetween(etcd, revision, newest);
      let finding = typeof late === "string" ? late : undefined;
      if ((await readAuthVersion()) !== authBefore) finding ??= "the source's users or roles changed meanwhile";
      if (await hasNewLease(etcd, leases)) finding ??= "the source granted a lease meanwhile";
      if (finding === undefined) return Math.max(revision, newest);
      const what = `${finding}: it was read at revision ${revision} and is now at ${newest}`;
      if (options.force !== true)
        throw new RheaError("OPERATION_REFUSED", `${what}: stop its writers first, or add --follow or --force`);
      progress.warn(`WARNING: ${what}; the keyspace lacks those writes`, { revision, newest });
      return Math.max(revision, newest);
    },
    lateChanges: () => (typeof late === "string" ? undefined : late),
    async endedLeases() {
      const remaining = new Set(await leaseIds(etcd));
      return leases.map(({ id }) => id).filter((id) => !remaining.has(id));
    },
  };
}

/** A grant raises no revision, so only the list of leases shows it. */
async function hasNewLease(etcd: EtcdClient, copied: Contents["leases"]): Promise<boolean> {
  const known = new Set(copied.map(({ id }) => id));
  return (await leaseIds(etcd)).some((id) => !known.has(id));
}

/** For a user without the root role, a server without snapshots, or a machine without space for one. */
async function readThroughApi(etcd: EtcdClient, isEnabled: boolean, options: ImportOptions): Promise<Contents> {
  const { revision, keyCount } = await countKeys(etcd);
  const accounts = options.withoutAuth === true ? { users: [], roles: [] } : await readAccounts(etcd);
  // List the leases after fixing the revision, so that every key's lease is either listed or has ended.
  const leases = await readLeases(etcd, await leaseIds(etcd));
  const auth = { isEnabled, revision: 1, ...accounts };
  return { revision, keyCount, auth, leases, keys: () => keysAt(etcd, revision) };
}

/** The deletions between two revisions, if the only changes were leases ending. Otherwise a description. */
async function expiriesBetween(etcd: EtcdClient, revision: number, newest: number): Promise<KeyValue[] | string> {
  const written = "the source was written to meanwhile";
  const ended = new Set<bigint>();
  const deletions: KeyValue[] = [];
  try {
    for await (const { events } of etcd.watch({ ...ALL_KEYS, startRevision: revision + 1, prevKv: true })) {
      for (const { type, kv, prevKv } of events) {
        if (type !== EventType.DELETE || kv === null || prevKv === null || prevKv.lease === 0n) return written;
        ended.add(prevKv.lease);
        if (kv.modRevision <= newest) deletions.push(kv);
      }
      if ((events.at(-1)?.kv?.modRevision ?? 0) >= newest)
        return (await readLeases(etcd, [...ended])).length > 0 ? written : deletions;
    }
    throw new Error("the revision has been compacted");
  } catch (thrown) {
    return `the source has changed meanwhile, and does not say how (${RheaError.from(thrown).message})`;
  }
}
