/** Inspects the cluster that a restore would write to. */
import type { RheaClient } from "@rhea/client";
import { RheaError, fromLatin1, quoteKey } from "@rhea/common";
import {
  KeyspaceState,
  NOT_CHECKED,
  NOT_PRIMARY,
  STANDBY_GATE,
  awaitsPrimaryCheck,
  type ClusterInfoResponse,
  type KeyspaceInfo,
} from "@rhea/proto";
import { targetPrefix, type RestoreScope } from "./request.js";

export interface RestoreTarget {
  readonly info: ClusterInfoResponse;
  /** Taken before the data was inspected. */
  readonly epoch: number;
  /** Those within the scope, in any state. */
  readonly keyspaces: readonly KeyspaceInfo[];
  /** The point's id, if a cluster restore has begun and not finished. */
  readonly unfinished: string | undefined;
  /** Says which data is in the way and what to do. Undefined if there is none. */
  readonly conflict: string | undefined;
}

/** False for a keyspace that was never written to, such as a `default` that a health check created. */
export function isInUse({ state, revision, compactedRevision, keys, leases, isAuthEnabled }: KeyspaceInfo): boolean {
  // The successor of a deleted keyspace begins at a high revision, and is compacted up to it.
  const hasHistory = revision > Math.max(1, compactedRevision);
  return state === KeyspaceState.KEYSPACE_SERVING && (hasHistory || keys + leases > 0 || isAuthEnabled);
}

/** Also true during an import or a restore. */
export function hasData(keyspace: KeyspaceInfo): boolean {
  return isInUse(keyspace) || keyspace.state === KeyspaceState.KEYSPACE_LOADING;
}

async function findConflict(client: RheaClient, scope: RestoreScope, keyspaces: readonly KeyspaceInfo[]) {
  // A job may repeat its own interrupted load.
  const isOwn = ({ owner }: KeyspaceInfo) => scope.kind === "keyspace" && owner !== "" && owner === scope.owner;
  const used = keyspaces.find((each) => (isOwn(each) ? isInUse(each) : hasData(each)));
  const replace = "--replace to make it equal to the backup";
  if (used !== undefined && !isInUse(used) && scope.kind === "keyspace")
    return `keyspace ${used.name} is being imported or restored: if that was interrupted, use ${replace}`;
  if (scope.kind === "keyspace")
    return used && `keyspace ${used.name} exists, with ${used.keys} keys: use --as for another name, or ${replace}`;
  if (scope.kind === "key") {
    const key = fromLatin1(scope.key);
    return (await client.containsKey(key)) ? `key ${quoteKey(key)} exists: use ${replace}` : undefined;
  }
  const prefix = fromLatin1(targetPrefix(scope));
  const [first] = await client.scan({ prefix, limit: 1, returnValue: false });
  if (scope.kind === "prefix") {
    const isStripped = scope.to === "" && scope.from !== ""; // --replace would delete all other keys
    const others = isStripped ? "or --to-prefix for another place" : `--to-prefix for another place, or ${replace}`;
    const advice = `use --if-absent to add only missing keys, ${others}`;
    return first && `prefix ${quoteKey(prefix)} has data, such as key ${quoteKey(first.key)}: ${advice}`;
  }
  const occupiedBy = (what: string): string =>
    `the cluster has data, such as ${what}: restore into an empty one, choose a --prefix or --keyspace, or use --whole-cluster with ${replace}`;
  if (first !== undefined) return occupiedBy(`key ${quoteKey(first.key)}`);
  for await (const { key } of client.sequences()) return occupiedBy(`sequence ${quoteKey(key)}`);
  return used && occupiedBy(`keyspace ${used.name}`);
}

/** Throws if the cluster cannot take this restore, whatever its data. */
export async function inspectTarget(client: RheaClient, scope: RestoreScope): Promise<RestoreTarget> {
  const { admin } = client;
  const epoch = await admin.newRestoreEpoch();
  // Again, because a restore that finishes before the epoch is issued does not supersede this one.
  const info = await admin.clusterInfo();
  if (info.restore?.backup === STANDBY_GATE)
    throw new RheaError("OPERATION_REFUSED", awaitsPrimaryCheck(info) ? NOT_CHECKED : NOT_PRIMARY);
  if (info.restore !== null && scope.kind !== "cluster")
    throw new RheaError(
      "OPERATION_REFUSED",
      "the cluster is closed for a restore of the whole cluster: finish that first, or use --abort",
    );
  const data = await inspectData(client, scope, info).catch((cause: unknown) => {
    throw withQuorumAdvice(cause);
  });
  return { ...data, info, epoch };
}

/** Adds recovery advice to an error that a lost quorum would cause. */
function withQuorumAdvice(cause: unknown): RheaError {
  const error = RheaError.from(cause);
  if (!error.retryable && error.code !== "DEADLINE_EXCEEDED") return error;
  const advice = "if its stores are lost for good, restore into a new, empty cluster, or run rheactl recover first";
  return new RheaError(error.code, `${error.message}; a restore needs a quorum in the target: ${advice}`, { cause });
}

async function inspectData(client: RheaClient, scope: RestoreScope, info: ClusterInfoResponse) {
  const { admin } = client;
  const names = scope.kind === "cluster" ? await admin.keyspaces.names() : scope.kind === "keyspace" ? [scope.to] : [];
  const keyspaces: KeyspaceInfo[] = [];
  for (const name of names) {
    const keyspace = await admin.keyspaces.describe(name);
    if (keyspace !== undefined) keyspaces.push(keyspace);
  }
  const unfinished = info.restore?.backup === "" ? undefined : info.restore?.backup;
  const conflict = unfinished === undefined ? await findConflict(client, scope, keyspaces) : undefined;
  return { keyspaces, unfinished, conflict };
}

/** Throws INVALID_ARGUMENT if the prefix, such as `users`, has keys under `users/` and also others, as in `users2/`. */
export async function refuseMissingSlash(client: RheaClient, text: string): Promise<void> {
  if (text === "" || text.endsWith("/")) return;
  const [prefix, withSlash, first] = [
    fromLatin1(text),
    fromLatin1(`${text}/`),
    { limit: 1, returnValue: false },
  ] as const;
  if ((await client.scan({ ...first, prefix: withSlash })).length === 0) return;
  for (const bounds of [{ start: fromLatin1(`${text}\0`), end: withSlash }, { start: fromLatin1(`${text}0`) }]) {
    const [other] = await client.scan({ ...first, prefix, ...bounds });
    if (other === undefined) continue;
    const problem = `prefix ${quoteKey(prefix)} has the keys under ${quoteKey(withSlash)}, and also ${quoteKey(other.key)}`;
    throw new RheaError("INVALID_ARGUMENT", `${problem}: add the slash, and replace each prefix by itself`);
  }
}
