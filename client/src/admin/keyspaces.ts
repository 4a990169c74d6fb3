/** Managing keyspaces. Any store takes these calls and hands them to the keyspace's leader. Each can be repeated without harm. */
import { RheaError, drawClusterId, fromLatin1, sleep, toLatin1, type Environment } from "@rhea/common";
import {
  ALL_KEYSPACES,
  KeyspaceAction,
  KeyspaceMethods,
  KeyspaceState,
  PdMethods,
  StoreState,
  flawOfKeyspaceName,
  keyspaceAt,
  type KeyspaceAuthInit,
  type KeyspaceInfo,
  type KeyspaceSettingsInit,
  type ManageKeyspaceRequestInit,
} from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient } from "./pd-client.js";
import { checkWeights } from "./weights.js";

/** Names a keyspace, and no later one of the same name. A {@link KeyspaceInfo} will do. */
export interface KeyspaceRef {
  readonly name: string;
  readonly id: number;
}

/** What a keyspace is created with. */
export interface NewKeyspace {
  readonly settings?: KeyspaceSettingsInit | undefined;
  /** Who manages it; shown to all who look at it. */
  readonly owner?: string | undefined;
  /** It serves nobody until {@link KeyspaceAdmin.open}. */
  readonly forLoading?: boolean | undefined;
}

/** What is left out stays as it is. */
export interface KeyspaceChange extends KeyspaceSettingsInit {
  /** Who manages it from now on; empty: nobody. */
  readonly owner?: string | undefined;
}

/** Calls reject with INVALID_ARGUMENT, VERSION_UNSUPPORTED (the cluster is not upgraded yet), or the last store's error when their time is over. */
export interface KeyspaceAdmin {
  /** Rejects with ALREADY_EXISTS, also while one of that name is being deleted. */
  create(name: string, keyspace?: NewKeyspace, options?: CallOptions): Promise<KeyspaceInfo>;
  /** Undefined only when it is certain that there is none. */
  describe(name: string, options?: CallOptions): Promise<KeyspaceInfo | undefined>;
  /** The names that PD has a region for, in order. One that was just deleted may be among them. */
  names(options?: CallOptions): Promise<string[]>;
  /** Rejects with NOT_FOUND. */
  configure(keyspace: KeyspaceRef, change: KeyspaceChange, options?: CallOptions): Promise<KeyspaceInfo>;
  /** Resolves when it serves nobody any more; its rows go in the background. One that is gone already is fine. */
  delete(keyspace: KeyspaceRef, options?: CallOptions): Promise<void>;
  /**
   * Adds encoded etcd `LeaseGrantRequest`s and `KeyValue`s, under 2 MiB and 1,024 together, to one that is loading. A key's lease must be there before it or
   * come with it. Rejects with NOT_FOUND, OPERATION_REFUSED (not loading, or over its quota).
   */
  load(
    keyspace: KeyspaceRef,
    rows: { readonly leases?: readonly Uint8Array[]; readonly keys?: readonly Uint8Array[] },
    options?: CallOptions,
  ): Promise<KeyspaceInfo>;
  /** Gives a loading keyspace all its users and roles and its auth switch, once. Needs feature level 8. Rejects with NOT_FOUND, OPERATION_REFUSED. */
  loadAuth(keyspace: KeyspaceRef, auth: KeyspaceAuthInit, options?: CallOptions): Promise<KeyspaceInfo>;
  /** Sets the password of an etcd user from its bcrypt hash, which ends that user's tokens. Needs feature level 8. Rejects with NOT_FOUND. */
  setPasswordHash(keyspace: KeyspaceRef, user: string, hash: string, options?: CallOptions): Promise<KeyspaceInfo>;
  /** Ends the loading. It serves from `revision` on, which is above that of every key; all before counts as compacted. */
  open(keyspace: KeyspaceRef, revision: number, options?: CallOptions): Promise<KeyspaceInfo>;
}

/** One store gets so long before the next is asked. Within the usual 10 s, a third has its turn. */
const ATTEMPT_MS = 4_000;
const PAUSE_MS = 200;
const REGIONS_PER_PAGE = 10_000;

type Within = (options: CallOptions | undefined) => CallOptions & { timeoutMs: number };
type Means = Pick<Environment, "scheduler" | "rng" | "clock">;

export function keyspaceCalls(pd: PdClient, within: Within, means: Means): KeyspaceAdmin {
  const last = { address: "" };
  const manage = (request: ManageKeyspaceRequestInit, options: CallOptions | undefined) =>
    askAnyStore(pd, { ...means, last }, request, within(options));
  return {
    create: (name, keyspace, options) =>
      manage({ ...keyspace, name, action: KeyspaceAction.KEYSPACE_CREATE, id: drawClusterId(means.rng) }, options),
    async describe(name, options) {
      const info = await manage({ name }, options);
      return info.state === KeyspaceState.KEYSPACE_ABSENT ? undefined : info;
    },
    names: (options) => listNames(pd, within(options)),
    configure: ({ name, id }, { owner, ...settings }, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_CONFIGURE, settings, owner }, options),
    async delete({ name, id }, options) {
      await manage({ name, id, action: KeyspaceAction.KEYSPACE_DELETE }, options);
    },
    load: ({ name, id }, rows, options) => manage({ ...rows, name, id, action: KeyspaceAction.KEYSPACE_LOAD }, options),
    loadAuth: ({ name, id }, auth, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_LOAD_AUTH, auth }, options),
    setPasswordHash: ({ name, id }, user, passwordHash, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_SET_PASSWORD, user, passwordHash }, options),
    open: ({ name, id }, revision, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_OPEN, revision }, options),
  };
}

async function listNames(pd: PdClient, options: ReturnType<Within>): Promise<string[]> {
  const names: string[] = [];
  const request = { header: pd.header, endKey: fromLatin1(ALL_KEYSPACES.end), limit: REGIONS_PER_PAGE };
  for (let from: string = ALL_KEYSPACES.start; from !== "" && from < ALL_KEYSPACES.end;) {
    const { routes } = await pd.call(PdMethods.ScanRegions, { ...request, startKey: fromLatin1(from) }, options);
    const ranges = routes.flatMap(({ region }) => (region === null ? [] : [region]));
    names.push(...ranges.flatMap(({ startKey, endKey }) => keyspaceAt(toLatin1(startKey), toLatin1(endKey)) ?? []));
    from = toLatin1(ranges.at(-1)?.endKey ?? new Uint8Array());
  }
  return names.sort();
}

/** Begins with the one that has answered last: a restore makes hundreds of calls, and must not wait for a frozen store again and again. */
async function askAnyStore(
  pd: PdClient,
  { scheduler, rng, clock, last }: Means & { readonly last: { address: string } },
  request: ManageKeyspaceRequestInit,
  options: ReturnType<Within>,
): Promise<KeyspaceInfo> {
  const flaw = flawOfKeyspaceName(request.name ?? "");
  if (flaw !== undefined) throw new RheaError("INVALID_ARGUMENT", flaw);
  const endMs = clock.monotonicMs() + options.timeoutMs;
  await checkWeights(pd, [[`keyspace ${request.name ?? ""}`, request.settings]], options);
  const { stores } = await pd.call(PdMethods.GetStores, { header: pd.header }, options);
  const all = stores.flatMap(({ store }) => store ?? []);
  const up = all.filter(({ state }) => state === StoreState.STORE_UP);
  const asked = up.length > 0 ? up : all;
  const named = { ...request, clusterId: pd.header.clusterId };
  const known = asked.findIndex(({ address }) => address === last.address);
  for (let turn = known >= 0 ? known : rng.int(Math.max(1, asked.length)); ; turn++) {
    const store = asked[turn % asked.length];
    if (store === undefined) throw new RheaError("UNAVAILABLE", "the cluster has no store yet; retry when one is up");
    try {
      const timeoutMs = Math.max(1, Math.min(ATTEMPT_MS, endMs - clock.monotonicMs()));
      const info = await pd.callAt(store.address, KeyspaceMethods.Manage, named, { ...options, timeoutMs });
      last.address = store.address;
      return info;
    } catch (thrown) {
      last.address = "";
      const error = RheaError.from(thrown);
      const mayPass = error.retryable || error.code === "DEADLINE_EXCEEDED";
      if (!mayPass || clock.monotonicMs() + PAUSE_MS >= endMs) throw error;
    }
    await sleep(scheduler, PAUSE_MS);
  }
}
