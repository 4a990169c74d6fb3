/**
 * Admin calls for keyspaces (virtual etcd clusters, one region each). PD lists the names, and any store forwards the
 * other calls to the keyspace's leader. Requests are retried at other stores, so each must be idempotent. `create`
 * therefore draws its id once, before the first attempt.
 */
import { RheaError, randomClusterId, fromLatin1, sleep, toLatin1, type Environment } from "@rhea/common";
import {
  ALL_KEYSPACES,
  KeyspaceAction,
  KeyspaceMethods,
  KeyspaceState,
  PdMethods,
  StoreState,
  keyspaceNameProblem,
  keyspaceAt,
  type KeyspaceAuthInit,
  type KeyspaceInfo,
  type KeyspaceSettingsInit,
  type ManageKeyspaceRequestInit,
} from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient, WithTimeout } from "./pd-client.js";
import { checkWeight } from "./weights.js";

/** Identifies one keyspace, as distinct from a later one of the same name. A {@link KeyspaceInfo} is accepted too. */
export interface KeyspaceRef {
  readonly name: string;
  readonly id: number;
  /** Needed to load, compare or open a keyspace that follows an etcd: see {@link KeyspaceAdmin.setCutover}. */
  readonly cutoverId?: number | null | undefined;
}

/** What a keyspace is created with. */
export interface NewKeyspace {
  readonly settings?: KeyspaceSettingsInit | undefined;
  /** Who manages it; returned by `describe`. */
  readonly owner?: string | undefined;
  /** It rejects clients until {@link KeyspaceAdmin.open}. */
  readonly forLoading?: boolean | undefined;
  /**
   * Takes the place of the keyspace with this id in one step, and **deletes its data**. Loading can begin once
   * `describe` no longer reports `replaced.hasRows`. Needs `forLoading`.
   */
  readonly replacesId?: number | undefined;
  /** With `replacesId`: the users, roles and tokens stay, and `loadAuth` changes nothing. */
  readonly keepsAuth?: boolean | undefined;
  /** The id of the keyspace that this one restores, for later restores. Needs `forLoading`. */
  readonly originId?: number | undefined;
  /** Identifies the running etcd that it follows until a cutover. Needs `forLoading`. */
  readonly follows?: string | undefined;
  /** With `forLoading`: identifies the data, so that a loader can recognize its unfinished load. Cleared by `open`. */
  readonly loadId?: string | undefined;
}

/** What is left out stays as it is. */
export interface KeyspaceChange extends KeyspaceSettingsInit {
  /** Who manages it from now on; empty: nobody. */
  readonly owner?: string | undefined;
}

/**
 * Calls reject with INVALID_ARGUMENT, or the last store's error
 * when their time is over.
 */
export interface KeyspaceAdmin {
  /** Rejects with ALREADY_EXISTS, also while one of that name is being deleted. */
  create(name: string, keyspace?: NewKeyspace, options?: CallOptions): Promise<KeyspaceInfo>;
  /** Undefined only when it is certain that there is none. */
  describe(name: string, options?: CallOptions): Promise<KeyspaceInfo | undefined>;
  /** Like `describe`, with `auth`, which has the hashes of passwords, and `originId`. */
  describeWithAuth(name: string, options?: CallOptions): Promise<KeyspaceInfo | undefined>;
  /** The names that PD has a region for, in order. One that was just deleted may be among them. */
  names(options?: CallOptions): Promise<string[]>;
  /** Rejects with NOT_FOUND. */
  configure(keyspace: KeyspaceRef, change: KeyspaceChange, options?: CallOptions): Promise<KeyspaceInfo>;
  /**
   * Resolves when the keyspace has stopped serving; its rows are deleted in the background. Succeeds if it does not
   * exist.
   */
  delete(keyspace: KeyspaceRef, options?: CallOptions): Promise<void>;
  /**
   * Adds encoded etcd `LeaseGrantRequest`s and `KeyValue`s, under 2 MiB and 1,024 together, to one that is loading. A
   * key's lease must be there before it or come with it. Rejects with NOT_FOUND, OPERATION_REFUSED (not loading, or
   * over its quota).
   * `endedLeases` are encoded `LeaseRevokeRequest`s, which delete loaded leases with their keys.
   */
  load(
    keyspace: KeyspaceRef,
    rows: {
      readonly leases?: readonly Uint8Array[];
      readonly keys?: readonly Uint8Array[];
      readonly endedLeases?: readonly Uint8Array[];
    },
    options?: CallOptions,
  ): Promise<KeyspaceInfo>;
  /**
   * Loads history, in place of `load`'s keys and with the same limits. `keys` are the encoded `KeyValue`s of the puts
   * and deletions that follow `position`, in order. They complete the history up to `revision`. Changes that the
   * keyspace has are skipped. Rejects with NOT_FOUND, OPERATION_REFUSED (also for a gap).
   */
  replay(
    keyspace: KeyspaceRef,
    changes: {
      readonly position?: { readonly revision: number; readonly sub: number };
      readonly keys?: readonly Uint8Array[];
      readonly revision?: number;
      readonly compactedRevision?: number;
    },
    options?: CallOptions,
  ): Promise<KeyspaceInfo>;
  /**
   * Rejects with OPERATION_REFUSED unless the replayed history has these encoded `KeyValue`s at `revision`, and
   * `keyCount` keys in all.
   */
  compare(
    keyspace: KeyspaceRef,
    expected: { readonly revision: number; readonly keys?: readonly Uint8Array[]; readonly keyCount?: number },
    options?: CallOptions,
  ): Promise<KeyspaceInfo>;
  /**
   * Names the only cutover that may open a keyspace that follows an etcd, or none, and removes the leases, users and
   * roles of an earlier one. Rejects with NOT_FOUND, and OPERATION_REFUSED once it serves.
   */
  setCutover(keyspace: KeyspaceRef, cutoverId: number | undefined, options?: CallOptions): Promise<KeyspaceInfo>;
  /**
   * Gives a loading keyspace all its users and roles and its auth switch, once. Rejects with
   * NOT_FOUND, OPERATION_REFUSED.
   */
  loadAuth(keyspace: KeyspaceRef, auth: KeyspaceAuthInit, options?: CallOptions): Promise<KeyspaceInfo>;
  /**
   * Sets the password of an etcd user from its bcrypt hash, which ends that user's tokens.
   * Rejects with NOT_FOUND.
   */
  setPasswordHash(keyspace: KeyspaceRef, user: string, hash: string, options?: CallOptions): Promise<KeyspaceInfo>;
  /**
   * Ends the loading. It serves from `revision` on, which is above that of every key; all before counts as compacted.
   * After `replay` the history stays, and `revision` may be its last.
   */
  open(keyspace: KeyspaceRef, revision: number, options?: CallOptions): Promise<KeyspaceInfo>;
}

/** The timeout per store. It lets a call try three stores within its default 10 s. */
const ATTEMPT_MS = 4_000;
const UPLOADS = new Set<KeyspaceAction | undefined>([KeyspaceAction.KEYSPACE_LOAD, KeyspaceAction.KEYSPACE_REPLAY]);
const PAUSE_MS = 200;
/** After this long without a response, PD is asked again which stores are up. */
const HINT_MS = 2_000;
const AVOID_MS = 60_000;
const REGIONS_PER_PAGE = 10_000;

type Dependencies = Pick<Environment, "scheduler" | "rng" | "clock">;

/** Lets the hundreds of calls of a restore go straight to the keyspace's leader, without asking PD. */
interface StoreHints {
  /** By the name of a keyspace that is loading, since several may load at once. */
  readonly leaders: Map<string, string>;
  /** By store ID, as PD last listed them. */
  addresses: ReadonlyMap<number, string>;
  /** Where the last call succeeded. */
  next: { readonly address: string; readonly atMs: number } | undefined;
  /** By address. A leader that has failed is not preferred for a while, because other stores may still reach it. */
  readonly avoidedUntilMs: Map<string, number>;
}

export function keyspaceCalls(pd: PdClient, withTimeout: WithTimeout, dependencies: Dependencies): KeyspaceAdmin {
  const hints: StoreHints = { addresses: new Map(), next: undefined, leaders: new Map(), avoidedUntilMs: new Map() };
  const manage = (request: ManageKeyspaceRequestInit, options: CallOptions | undefined) =>
    callAnyStore(pd, { ...dependencies, hints }, request, withTimeout(options));
  const describe = async (request: ManageKeyspaceRequestInit, options: CallOptions | undefined) => {
    const info = await manage(request, options);
    return info.state === KeyspaceState.KEYSPACE_ABSENT ? undefined : info;
  };
  return {
    create: (name, keyspace, options) =>
      manage(
        { ...keyspace, name, action: KeyspaceAction.KEYSPACE_CREATE, id: randomClusterId(dependencies.rng) },
        options,
      ),
    describe: (name, options) => describe({ name }, options),
    describeWithAuth: (name, options) => describe({ name, withAuth: true }, options),
    names: (options) => listNames(pd, withTimeout(options)),
    configure: ({ name, id }, { owner, ...settings }, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_CONFIGURE, settings, owner }, options),
    async delete({ name, id }, options) {
      await manage({ name, id, action: KeyspaceAction.KEYSPACE_DELETE }, options);
    },
    load: ({ name, id, cutoverId }, rows, options) =>
      manage({ ...rows, name, id, cutoverId, action: KeyspaceAction.KEYSPACE_LOAD }, options),
    replay: ({ name, id }, changes, options) =>
      manage({ ...changes, name, id, action: KeyspaceAction.KEYSPACE_REPLAY }, options),
    compare: ({ name, id, cutoverId }, expected, options) =>
      manage({ ...expected, name, id, cutoverId, action: KeyspaceAction.KEYSPACE_COMPARE }, options),
    setCutover: ({ name, id }, cutoverId, options) =>
      manage({ name, id, cutoverId, action: KeyspaceAction.KEYSPACE_SET_CUTOVER }, options),
    loadAuth: ({ name, id, cutoverId }, auth, options) =>
      manage({ name, id, cutoverId, action: KeyspaceAction.KEYSPACE_LOAD_AUTH, auth }, options),
    setPasswordHash: ({ name, id }, user, passwordHash, options) =>
      manage({ name, id, action: KeyspaceAction.KEYSPACE_SET_PASSWORD, user, passwordHash }, options),
    open: ({ name, id, cutoverId }, revision, options) =>
      manage({ name, id, cutoverId, action: KeyspaceAction.KEYSPACE_OPEN, revision }, options),
  };
}

async function listNames(pd: PdClient, options: ReturnType<WithTimeout>): Promise<string[]> {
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

/** The addresses of the stores that are up, or of all if none is. */
async function listStores(pd: PdClient, options: ReturnType<WithTimeout>): Promise<Map<number, string>> {
  const { stores } = await pd.call(PdMethods.GetStores, { header: pd.header }, options);
  const all = stores.flatMap(({ store }) => store ?? []);
  const up = all.filter(({ state }) => state === StoreState.STORE_UP);
  return new Map((up.length > 0 ? up : all).map(({ storeId, address }) => [storeId, address]));
}

/** Starts with the hinted store, and then tries each in turn. */
async function callAnyStore(
  pd: PdClient,
  { scheduler, rng, clock, hints }: Dependencies & { readonly hints: StoreHints },
  request: ManageKeyspaceRequestInit,
  options: ReturnType<WithTimeout>,
): Promise<KeyspaceInfo> {
  const problem = keyspaceNameProblem(request.name ?? "");
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", problem);
  const endMs = clock.monotonicMs() + options.timeoutMs;
  checkWeight(`keyspace ${request.name ?? ""}`, request.settings);
  const leftMs = (): number => Math.max(1, endMs - clock.monotonicMs());
  const isHintFresh = clock.monotonicMs() - (hints.next?.atMs ?? -Infinity) < HINT_MS;
  const { name = "" } = request;
  let address = hints.leaders.get(name) ?? hints.next?.address;
  let attemptMs = ATTEMPT_MS;
  for (let attempt = 0; ; attempt++) {
    if (attempt === (isHintFresh ? 1 : 0)) hints.addresses = await listStores(pd, { ...options, timeoutMs: leftMs() });
    const candidates = [...hints.addresses.values()];
    const known = candidates.indexOf(address ?? "");
    const index = known < 0 ? rng.int(Math.max(1, candidates.length)) : known + Math.min(attempt, 1);
    address = candidates[index % candidates.length];
    if (address === undefined) throw new RheaError("UNAVAILABLE", "the cluster has no store yet; retry when one is up");
    try {
      const timeoutMs = Math.min(attemptMs, leftMs());
      // The cluster's ID is known only after the first call to PD.
      const named = { ...request, clusterId: pd.header.clusterId, restoreEpoch: pd.restoreEpoch };
      const info = await pd.callAt(address, KeyspaceMethods.Manage, named, { ...options, timeoutMs });
      // Only a load is worth a connection to the leader.
      const isLoading = info.state === KeyspaceState.KEYSPACE_LOADING;
      const leader = isLoading ? hints.addresses.get(info.leaderStoreId) : undefined;
      const isUsable = leader !== undefined && clock.monotonicMs() >= (hints.avoidedUntilMs.get(leader) ?? -Infinity);
      if (isUsable) hints.leaders.set(name, leader);
      else hints.leaders.delete(name);
      hints.next = { address, atMs: clock.monotonicMs() };
      return info;
    } catch (thrown) {
      hints.next = undefined;
      hints.leaders.delete(name);
      const error = RheaError.from(thrown);
      // On a slow link, the upload alone may need longer.
      if (error.code === "DEADLINE_EXCEEDED" && UPLOADS.has(request.action)) attemptMs *= 4;
      const isRetryable = error.retryable || error.code === "DEADLINE_EXCEEDED";
      if (isRetryable) hints.avoidedUntilMs.set(address, clock.monotonicMs() + AVOID_MS);
      if (!isRetryable || pd.isClosed || clock.monotonicMs() + PAUSE_MS >= endMs) throw error;
    }
    await sleep(scheduler, PAUSE_MS);
  }
}
