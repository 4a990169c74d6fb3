/**
 * Administration through PD: what operators, `rheactl` and tools ask for. Calls to PD follow its leader and are
 * retried, so their requests must be safe to repeat. Calls that take a store's address go there directly, without
 * retries.
 */
import { RheaError, fromLatin1, sleep, type Environment, type Scheduler } from "@rhea/common";
import {
  numbersOutOfRange,
  KvMethods,
  PdMethods,
  RaftMethods,
  type AddOperationResponse,
  type ClusterConfig,
  type ClusterInfoResponse,
  type Operation,
  type RebuildRecordsResponse,
  type ScanRegionsResponse,
  type Method,
  type StoreInfo,
  type StoreResponse,
  type StoreResponseInit,
  type PdMember,
  type TenantLoad,
} from "@rhea/proto";
import { ADMIN_CALLS, RETAINED_DATA_CALLS, KEYSPACE_CALLS } from "../arguments/admin-calls.js";
import { withChecks } from "../arguments/signature.js";
import { encodeBound, encodeRange, type Key } from "../keys.js";
import { timeoutOf, type CallOptions } from "../options.js";
import type { RecoveryAdmin } from "../recovery/api.js";
import { recoveryCalls } from "../recovery/recover.js";
import { compareRegion, type RegionComparison } from "./compare-region.js";
import { guestCalls, type GuestAdmin } from "./guests.js";
import { keyspaceCalls, type KeyspaceAdmin } from "./keyspaces.js";
import type { PdClient, WithTimeout } from "./pd-client.js";
import { restoreCalls, type RestoreAdmin } from "./restore.js";
import { createRetainedDataCalls, type StoreKept } from "./retained-data.js";
import { allKeysOf, checkUsers, userCalls, withAllKeys, type ClusterConfigChange, type UserAdmin } from "./users.js";

/** Who asks for a change: recorded with every operation. */
export type Origin = "operator" | "user";

/**
 * Kinds of operations that can be asked for. `add-learner` adds a read replica that stays on its store until
 * `remove-peer`.
 */
export type OperationKind =
  | "add-peer"
  | "add-learner"
  | "remove-peer"
  | "replace-peer"
  | "transfer-leader"
  | "split"
  | "merge";

export interface ChangeOptions extends CallOptions {
  /** Default "user". */
  readonly origin?: Origin;
}

/** A change to one region. */
export interface OperationRequest {
  readonly kind: OperationKind;
  readonly regionId: number;
  /**
   * add-peer, add-learner, transfer-leader: the target; remove-peer: whose peer; replace-peer: the new store, absent =
   * PD chooses.
   */
  readonly storeId?: number | undefined;
  /** replace-peer: the store whose peer goes. */
  readonly fromStoreId?: number | undefined;
  /** remove-peer: instead of `storeId`. */
  readonly peerId?: number | undefined;
  /** split: absent = near the middle. Up to 16 keys split the region at all of them at once. */
  readonly splitKey?: Key | readonly Key[] | undefined;
  /** merge: the neighbour that absorbs the region; absent = PD chooses. */
  readonly targetRegionId?: number | undefined;
  readonly origin?: Origin;
  readonly reason?: string;
}

/** The state of a PD member: a learner or not yet added, a voter, or being removed. */
export type PdMemberState = "joining" | "member" | "removing";

export interface PdMemberInfo {
  readonly memberId: number;
  readonly name: string;
  /** `host:port`; empty while it is not known yet. */
  readonly address: string;
  readonly isLeader: boolean;
  readonly isVoter: boolean;
  /** The leader has heard from it within about 3 s. */
  readonly isHealthy: boolean;
  readonly state: PdMemberState;
  readonly version: string;
  readonly featureLevel: number;
}

/**
 * The regions of a restarted store that stay out of raft until the stale-disk check shows that its disk was not rolled
 * back.
 */
export interface StoreWait {
  readonly storeId: number;
  readonly regions: number;
  /** The stores whose confirmation is missing. PD can confirm instead. */
  readonly missingStores: readonly number[];
}

/** The disk use of a store's engine, after compression. */
export interface StoreSpace {
  readonly usedBytes: number;
  /** An estimate of what a reclaim would leave. */
  readonly liveBytes: number;
  /** Whether a requested reclaim is unfinished. */
  readonly isReclaiming: boolean;
}

/** Calls fail with PD's error (NOT_FOUND, OPERATION_REFUSED, ...) or with DEADLINE_EXCEEDED. */
export interface Admin extends GuestAdmin, RecoveryAdmin, RestoreAdmin, UserAdmin {
  /** Manages keyspaces: the virtual etcd clusters that this cluster serves. */
  readonly keyspaces: KeyspaceAdmin;
  clusterInfo(options?: CallOptions): Promise<ClusterInfoResponse>;
  /** Changes the fields given; returns all of the configuration. `revocations` add to the earlier ones. */
  setClusterConfig(config: ClusterConfigChange, options?: CallOptions): Promise<ClusterConfig>;
  /**
   * Lets a PD that has started empty begin a new cluster. Resolves to false if that has happened already. Rejects with
   * PD_RECORDS_LOST if stores with data have called it.
   */
  initCluster(options?: CallOptions): Promise<boolean>;
  stores(options?: CallOptions & { readonly includeTombstones?: boolean }): Promise<StoreInfo[]>;
  /** Begins to move all regions off a store. */
  drainStore(storeId: number, options?: ChangeOptions): Promise<StoreInfo>;
  cancelDrain(storeId: number, options?: ChangeOptions): Promise<StoreInfo>;
  /**
   * Makes a store without regions a tombstone. `force`: although it is up, or a region that has had no leader for
   * `schedule.maxDownTimeMs` may have a peer there that PD never learned of.
   */
  removeStore(storeId: number, options?: ChangeOptions & { readonly force?: boolean }): Promise<StoreInfo>;
  /** Tells PD that a store's disk is gone: the store counts as dead from now on. */
  reportDiskLost(storeId: number, options: ChangeOptions & { readonly reason: string }): Promise<StoreInfo>;
  /**
   * Moves leaders off a store and keeps them off for `ttlMs` (default 60,000, at most 3,600,000). Renew it about every
   * third of that time, because a new PD leader learns of it only from a renewal. `release` ends it at once.
   */
  evictLeaders(
    storeId: number,
    options?: ChangeOptions & { readonly ttlMs?: number; readonly release?: boolean },
  ): Promise<StoreInfo>;
  /** Ends {@link Admin.evictLeaders} at once. */
  releaseLeaders(storeId: number, options?: ChangeOptions): Promise<StoreInfo>;
  /**
   * Overrides the labels (zone, rack, host) that a store registers with, also across its restarts. An empty value
   * removes an override. Rejects with NOT_FOUND, OPERATION_REFUSED (a tombstone), INVALID_ARGUMENT (a label without a
   * name).
   */
  setStoreLabels(
    storeId: number,
    labels: Readonly<Record<string, string>>,
    options?: ChangeOptions,
  ): Promise<StoreInfo>;
  /** PD's members that are not removed, by id. */
  members(options?: CallOptions): Promise<PdMemberInfo[]>;
  /**
   * Takes a member out of PD permanently; resolves when it is out. Unknown or removed already is fine. Rejects with
   * OPERATION_REFUSED where the voters left would have no live majority.
   */
  removeMember(name: string, options?: ChangeOptions): Promise<void>;
  /**
   * Moves PD's leadership to a member. Rejects with NOT_FOUND, OPERATION_REFUSED (not a voter, or unreachable),
   * TRANSFER_FAILED.
   */
  transferPdLeader(name: string, options?: ChangeOptions): Promise<void>;
  /**
   * Regions in key order. An absent bound is the end of the keyspace; `limit` default 10,000. For a moment after a
   * split one half is missing. If that is the region of `startKey` it is waited for, up to 2 s, except with
   * `withHealth`, which shows what PD knows now.
   */
  regions(
    options?: CallOptions & {
      /** Only the regions that can hold keys with this prefix. */
      readonly prefix?: Key | undefined;
      readonly startKey?: Key | undefined;
      readonly endKey?: Key | undefined;
      readonly limit?: number;
      readonly withHealth?: boolean;
    },
  ): Promise<ScanRegionsResponse>;
  operations(
    options?: CallOptions & {
      readonly includeFinished?: boolean;
      readonly regionId?: number | undefined;
      readonly operationId?: number | undefined;
      readonly limit?: number;
    },
  ): Promise<Operation[]>;
  /** Asks for a change. Repeating one that is done or in progress succeeds. */
  addOperation(request: OperationRequest, options?: CallOptions): Promise<AddOperationResponse>;
  /**
   * Asks to merge a region into a neighbour: `into`, or one that PD chooses. The region moves to the neighbour's stores
   * first, and its id ends with the merge. Resolves when PD has accepted it: follow it with {@link Admin.operations}.
   * Rejects with NOT_FOUND, CONF_CHANGE_BUSY, or OPERATION_REFUSED (no neighbours, too large together, a peer is down,
   * the cluster is not upgraded yet).
   */
  merge(
    regionId: number,
    options?: ChangeOptions & { readonly into?: number | undefined },
  ): Promise<AddOperationResponse>;
  cancelOperation(operationId: number, options?: ChangeOptions): Promise<Operation | null>;
  /**
   * Asks a store directly how many of its regions wait for the stale-disk check. `address` is its client `host:port`.
   */
  storeWait(address: string, options?: CallOptions): Promise<StoreWait>;
  /**
   * Skips a store's stale-disk check. If its disk was rolled back, acknowledged writes may be lost: use this only if
   * the disk is known to be current, and neither PD nor the missing stores can be brought back. Returns what was
   * waiting.
   */
  endStoreWait(address: string, storeId: number, options?: ChangeOptions): Promise<StoreWait>;
  /** The disk use of the store at `host:port`. Rejects with DISK_FULL if a requested reclaim lacks the space to run. */
  storeSpace(address: string, options?: CallOptions): Promise<StoreSpace>;
  /**
   * Asks the store at `host:port` to free the space of all deleted rows, and returns at once. Stores do that by
   * themselves wherever it gains much. Rejects with OPERATION_REFUSED for the memory engine.
   */
  reclaim(address: string, options?: CallOptions): Promise<StoreSpace>;
  /** What each declared user, and each keyspace with a replica there, uses of the store at `host:port`. */
  tenantLoads(address: string, options?: CallOptions): Promise<TenantLoad[]>;
  /** The data of removed replicas that the store at `host:port` still retains. Works without PD. */
  keptOn(address: string): StoreKept;
  /**
   * For a PD that has lost its metadata: returns what the stores report, and with `preview: false` rebuilds the
   * metadata from it. `incomplete` allows that while stores are unreachable or ranges have no leader. `since`
   * identifies the loss that a preview showed. Rejects with OPERATION_REFUSED if PD has its metadata, or the reports
   * conflict.
   */
  rebuildRecords(
    options: CallOptions & { readonly preview: boolean; readonly incomplete?: boolean; readonly since?: number },
  ): Promise<RebuildRecordsResponse>;
  /**
   * Has the replicas of a region compared with each other, at the same log index, and those that differ replaced. Reads
   * all of the region on every store, in the time that its clients leave or, with `isUnthrottled`, at full speed:
   * `timeoutMs` default 900,000. Rejects with NOT_FOUND, OPERATION_REFUSED, LEADER_NOT_AVAILABLE.
   */
  compareRegion(
    regionId: number,
    options?: Pick<CallOptions, "timeoutMs" | "signal"> & { readonly isUnthrottled?: boolean },
  ): Promise<RegionComparison>;
  close(): void;
}

/** Time for comparing a region where the caller gives none. */
const COMPARE_TIMEOUT_MS = 900_000;
/** Regions per answer where the caller gives no limit. */
const REGION_LIMIT = 10_000;
/** After a split PD knows one half before the other, whose leader has yet to be elected. */
const GAP = { pauseMs: 50, limitMs: 2_000 } as const;

/** Unwraps a required field of a response. */
function present<T>(value: T | null, path: string): T {
  if (value === null) throw new RheaError("INTERNAL", `${path}: PD's response is empty`);
  return value;
}

const originOf = (options: ChangeOptions | undefined): Origin => options?.origin ?? "user";

const STATES: readonly string[] = ["joining", "member", "removing"] satisfies PdMemberState[];

function memberInfo(member: PdMember): PdMemberInfo {
  const { memberId, name, address, leader, voter, healthy, version, featureLevel } = member;
  const state = STATES.includes(member.state) ? (member.state as PdMemberState) : "member";
  return {
    memberId,
    name,
    address,
    isLeader: leader,
    isVoter: voter,
    isHealthy: healthy,
    state,
    version,
    featureLevel,
  };
}

/**
 * Creates the admin API. `timeoutMs` is the default for each call; `net` is for the calls that go directly to stores.
 */
export function createAdminCalls(
  pd: PdClient,
  timeoutMs: number,
  environment: Pick<Environment, "net" | "scheduler" | "clock" | "rng">,
): Admin {
  const { net, scheduler } = environment;
  const { header, restoreEpoch } = pd;
  const withTimeout: WithTimeout = (options) => ({ timeoutMs: timeoutOf(options, timeoutMs), signal: options?.signal });
  const admin: Admin = {
    ...storeCalls(pd, withTimeout),
    ...regionCalls(pd, withTimeout, scheduler),
    ...guestCalls(pd, withTimeout),
    ...recoveryCalls({ pd, scheduler, net, clock: environment.clock, timeoutMs }),
    ...restoreCalls(pd, withTimeout),
    ...userCalls(pd, withTimeout),
    keyspaces: withChecks(keyspaceCalls(pd, withTimeout, environment), KEYSPACE_CALLS),
    async clusterInfo(options) {
      const info = await pd.call(PdMethods.ClusterInfo, { header }, withTimeout(options));
      pd.learn(info.members.map(({ address }) => address));
      return Object.assign(info, { config: info.config && withAllKeys(info.config) });
    },
    async initCluster(options) {
      return !(await pd.call(PdMethods.InitCluster, { header }, withTimeout(options))).wasInitialized;
    },
    async setClusterConfig(config, options) {
      const [wrong] = numbersOutOfRange(config);
      if (wrong !== undefined) throw new RheaError("INVALID_ARGUMENT", wrong.message);
      const users = config.users?.list;
      checkUsers(users ?? []);
      const request = { header, config, restoreEpoch, allKeys: allKeysOf(users ?? []), noUsers: users?.length === 0 };
      const response = await pd.call(PdMethods.SetClusterConfig, request, withTimeout(options));
      return withAllKeys(present(response.config, PdMethods.SetClusterConfig.path));
    },
    async members(options) {
      const { members } = await pd.call(PdMethods.GetMembers, { header }, withTimeout(options));
      pd.learn(members.map(({ address }) => address));
      return members.map(memberInfo);
    },
    async removeMember(name, options) {
      await pd.call(PdMethods.RemoveMember, { header, name, origin: originOf(options) }, withTimeout(options));
    },
    async transferPdLeader(name, options) {
      await pd.call(PdMethods.TransferPdLeader, { header, name, origin: originOf(options) }, withTimeout(options));
    },
    async rebuildRecords({ preview, incomplete = false, since = 0, ...options }) {
      const request = { header, preview, incomplete, since, origin: "user" };
      return pd.call(PdMethods.RebuildRecords, request, withTimeout(options));
    },
    storeWait: (address, options) =>
      pd.callAt(address, RaftMethods.EndWait, { clusterId: header.clusterId }, withTimeout(options)),
    endStoreWait(address, storeId, options) {
      const request = { clusterId: header.clusterId, storeId, origin: originOf(options) };
      return pd.callAt(address, RaftMethods.EndWait, request, withTimeout(options));
    },
    storeSpace: (address, options) =>
      pd.callAt(address, KvMethods.Reclaim, { clusterId: header.clusterId }, withTimeout(options)),
    reclaim: (address, options) =>
      pd.callAt(address, KvMethods.Reclaim, { clusterId: header.clusterId, start: true }, withTimeout(options)),
    tenantLoads: async (address, options) =>
      (await pd.callAt(address, KvMethods.TenantLoads, { clusterId: header.clusterId }, withTimeout(options))).tenants,
    keptOn: (address) => withChecks(createRetainedDataCalls(net, address, timeoutMs, header), RETAINED_DATA_CALLS),
    compareRegion: (regionId, options) =>
      compareRegion(pd, scheduler, regionId, { ...options, timeoutMs: options?.timeoutMs ?? COMPARE_TIMEOUT_MS }),
    close: () => pd.close(),
  };
  return withChecks(admin, ADMIN_CALLS);
}

function storeCalls(pd: PdClient, withTimeout: WithTimeout) {
  const { header } = pd;
  const about = (storeId: number, options?: ChangeOptions) => ({ header, storeId, origin: originOf(options) });
  const change = async <Init, Request>(
    method: Method<Init, StoreResponseInit, Request, StoreResponse>,
    request: Init,
    options?: CallOptions,
  ) => present((await pd.call(method, request, withTimeout(options))).store, method.path);
  return {
    async stores(options) {
      const includeTombstones = options?.includeTombstones ?? false;
      return (await pd.call(PdMethods.GetStores, { header, includeTombstones }, withTimeout(options))).stores;
    },
    drainStore: (id, options) => change(PdMethods.DrainStore, about(id, options), options),
    cancelDrain: (id, options) => change(PdMethods.CancelDrain, about(id, options), options),
    removeStore: (id, options) =>
      change(PdMethods.RemoveStore, { ...about(id, options), force: options?.force ?? false }, options),
    reportDiskLost: (id, options) =>
      change(PdMethods.ReportDiskLost, { ...about(id, options), reason: options.reason }, options),
    evictLeaders(id, options) {
      const { ttlMs = 0, release = false } = options ?? {};
      return change(PdMethods.EvictLeaders, { ...about(id, options), ttlMs, release }, options);
    },
    releaseLeaders: (id, options) => change(PdMethods.EvictLeaders, { ...about(id, options), release: true }, options),
    setStoreLabels: (id, labels, options) =>
      change(PdMethods.SetStoreLabels, { ...about(id, options), labels }, options),
  } satisfies Partial<Admin>;
}

function regionCalls(pd: PdClient, withTimeout: WithTimeout, scheduler: Scheduler) {
  const { header } = pd;
  return {
    async regions(options) {
      const { prefix, startKey, endKey, limit = REGION_LIMIT, withHealth = false } = options ?? {};
      const request = { header, startKey: encodeBound(startKey), endKey: encodeBound(endKey), limit, withHealth };
      if (prefix !== undefined) {
        const { start, end } = encodeRange({ prefix, start: startKey, end: endKey });
        [request.startKey, request.endKey] = [fromLatin1(start), fromLatin1(end)];
      }
      const call = withTimeout(options);
      for (let waitedMs = 0; ; waitedMs += GAP.pauseMs) {
        const response = await pd.call(PdMethods.ScanRegions, request, {
          ...call,
          timeoutMs: call.timeoutMs - waitedMs,
        });
        const first = response.routes[0]?.region?.startKey;
        const isCovered = first !== undefined && Buffer.compare(first, request.startKey) <= 0;
        if (isCovered || withHealth || waitedMs + GAP.pauseMs > Math.min(GAP.limitMs, call.timeoutMs / 2))
          return response;
        await sleep(scheduler, GAP.pauseMs);
      }
    },
    async operations(options) {
      const { includeFinished = false, regionId = 0, operationId = 0, limit = 0 } = options ?? {};
      const request = { header, includeFinished, regionId, operationId, limit };
      return (await pd.call(PdMethods.ListOperations, request, withTimeout(options))).operations;
    },
    async addOperation(wanted, options) {
      const { kind, regionId, storeId = 0, fromStoreId = 0, peerId = 0, origin = "user", reason = "" } = wanted;
      const [splitKey = encodeBound(undefined), ...furtherSplitKeys] = [wanted.splitKey].flat().map(encodeBound);
      const request = {
        header,
        kind,
        regionId,
        storeId,
        fromStoreId,
        peerId,
        splitKey,
        furtherSplitKeys,
        origin,
        reason,
        targetRegionId: wanted.targetRegionId ?? 0,
      };
      return pd.call(PdMethods.AddOperation, request, withTimeout(options));
    },
    async merge(regionId, options) {
      const request = {
        header,
        kind: "merge",
        regionId,
        targetRegionId: options?.into ?? 0,
        origin: originOf(options),
      };
      return pd.call(PdMethods.AddOperation, request, withTimeout(options));
    },
    async cancelOperation(operationId, options) {
      const request = { header, operationId, origin: originOf(options) };
      return (await pd.call(PdMethods.CancelOperation, request, withTimeout(options))).operation;
    },
  } satisfies Partial<Admin>;
}
