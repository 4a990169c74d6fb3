/**
 * PD's replicated metadata store: an embedded store engine with one region, raft group 1. It plays the role of TiKV
 * PD's embedded etcd.
 */
import { asBuffer, fromLatin1, RheaError, toLatin1, prefixEnd, type RpcServer } from "@rhea/common";
import { CommandKind, ReadKind, type CommandInit, type CommandResult } from "@rhea/proto";
import {
  openStoreEngine,
  type InitialRegion,
  type KvEngine,
  type RegionHandle,
  type StoreEngine,
  type StoreEngineOptions,
  type StoreEnvironment,
} from "@rhea/store";
import { removedMemberError, type MemberGroup } from "../members/index.js";
import type { MetadataEntry, MetadataStore } from "./metadata-store.js";

/** PD's own group; region ids begin above it. */
const PD_GROUP = 1;
/** Rows of one page when everything is loaded. */
const PAGE_ROWS = 4096;

/** How to open the metadata region. */
export interface EngineMetadataOptions {
  readonly env: StoreEnvironment;
  /** Open; the caller closes it after the metadata store. */
  readonly kv: KvEngine;
  readonly clusterId: number;
  /** Store id and peer id in PD's group. */
  readonly memberId: number;
  readonly incarnation: number;
  readonly bootNonce: Uint8Array;
  readonly logDirectory: string;
  readonly snapshotDirectory: string;
  /**
   * What the disk should contain:
   * - `first`: nothing, or the remains of an interrupted first start. The metadata region is created.
   * - `joining`: nothing, or the remains of an interrupted join. The leader sends the region.
   * - `known`: the region. Its absence is CORRUPTION, or STALE_IDENTITY if this member was removed.
   */
  readonly expect: "first" | "joining" | "known";
  readonly raft?: NonNullable<StoreEngineOptions["raft"]> | undefined;
  /** `host:port` of another member. */
  readonly resolve: (memberId: number) => string | undefined;
  /** `host:port` of another member's raft port. Default: the result of `resolve`. */
  readonly resolveRaft?: (memberId: number) => string | undefined;
  /** The name that its certificate must have. */
  readonly storeName?: (memberId: number) => string | undefined;
  /** Called when the leader, the configuration or this member's part in it may have changed. */
  readonly onChanged: () => void;
  /** The disk failed, an invariant broke, or this member was removed (STALE_IDENTITY): the process must stop. */
  readonly onFatal: (error: RheaError) => void;
}

/** The metadata store on an engine, with what the process needs beside. */
export interface EngineMetadataStore extends MetadataStore {
  /** The active feature level, as this member knows it. */
  readonly featureLevel: number;
  /** Registers raft on the server that the owner listens with. */
  addServices(server: RpcServer): void;
}

/** Opens the engine. A lone voter campaigns at once, so its leadership begins without an election timeout. */
export async function openEngineMetadata(options: EngineMetadataOptions): Promise<EngineMetadataStore> {
  const { memberId, expect, onChanged, onFatal } = options;
  const leadership = new LeadershipSignal();
  let hadRegion = false;
  const checkRegion = (): void => {
    const exists = ref.engine?.region(PD_GROUP) !== undefined;
    const fault = ref.engine?.faults().find(({ regionId }) => regionId === PD_GROUP)?.error;
    if (hadRegion && !isClosing && (fault !== undefined || !exists)) onFatal(fault ?? removedMemberError(memberId));
    hadRegion ||= exists;
    onChanged();
  };
  let isClosing = false;
  const ref: { engine?: StoreEngine } = {};
  const engine = await openStoreEngine({
    ...options,
    storeId: memberId,
    staleDiskCheck: "members",
    hasClients: false,
    // PD may use the disk reserve: its records are small, and freeing a full cluster (by restarting, adding or draining
    // stores) needs them.
    writesIntoReserve: true,
    initialRegions: expect === "first" ? [wholeKeyspace(memberId)] : [],
    resolveStore: options.resolveRaft ?? options.resolve,
    clientAddress: options.resolve,
    onRegionLeadership: (regionId, isLeader) => {
      if (regionId === PD_GROUP) leadership.set(isLeader);
    },
    onRegionChanged: checkRegion,
  });
  ref.engine = engine;
  const fault = engine.faults().find(({ regionId }) => regionId === PD_GROUP)?.error;
  const wasRemoved = engine.wasDestroyed(PD_GROUP);
  if (fault !== undefined || wasRemoved || (expect === "known" && engine.region(PD_GROUP) === undefined)) {
    isClosing = true;
    await engine.close();
    if (wasRemoved) throw removedMemberError(memberId);
    throw fault ?? new RheaError("CORRUPTION", "the metadata region (group 1) is not in PD's data directory");
  }
  hadRegion = engine.region(PD_GROUP) !== undefined;
  const node = engine.host.group(PD_GROUP);
  if (node?.listPeers().every(({ peerId, role }) => peerId === memberId || role === "learner") === true)
    node.campaign();
  return new EngineMetadata(engine, leadership, options.resolve, () => (isClosing = true));
}

function wholeKeyspace(memberId: number): InitialRegion {
  const voters = [{ peerId: memberId, storeId: memberId }];
  return { regionId: PD_GROUP, startKey: new Uint8Array(), endKey: new Uint8Array(), voters };
}

/** Buffers the leadership state until a listener is registered. */
class LeadershipSignal {
  isLeader = false;
  #listener: ((isLeader: boolean) => void) | undefined;

  set(isLeader: boolean): void {
    this.isLeader = isLeader;
    this.#listener?.(isLeader);
  }

  listen(listener: (isLeader: boolean) => void): void {
    this.#listener = listener;
    listener(this.isLeader);
  }

  stop(): void {
    this.#listener = undefined;
  }
}

class EngineMetadata implements EngineMetadataStore {
  readonly group: MemberGroup;
  readonly #engine: StoreEngine;
  readonly #leadership: LeadershipSignal;
  readonly #resolve: (memberId: number) => string | undefined;
  readonly #onClosing: () => void;

  constructor(
    engine: StoreEngine,
    leadership: LeadershipSignal,
    resolve: (memberId: number) => string | undefined,
    onClosing: () => void,
  ) {
    this.#engine = engine;
    this.#leadership = leadership;
    this.#resolve = resolve;
    this.#onClosing = onClosing;
    this.group = engineGroup(engine);
  }

  get isLeader(): boolean {
    return this.#leadership.isLeader;
  }

  get leaderAddress(): string {
    const { leaderId } = this.group;
    return leaderId === 0 ? "" : (this.#resolve(leaderId) ?? "");
  }

  addServices(server: RpcServer): void {
    this.#engine.host.addServices(server);
  }

  async confirmLeadership(): Promise<void> {
    // A ReadIndex is answered only after an entry of the leader's own term is committed and applied.
    await this.#region().read({ kind: ReadKind.READ_GET, key: fromLatin1("cluster") });
  }

  async scan(prefix: string): Promise<readonly MetadataEntry[]> {
    const entries: MetadataEntry[] = [];
    if (!this.group.isLoaded) return entries;
    const region = this.#region();
    const end = fromLatin1(prefixEnd(prefix) ?? "");
    let start = fromLatin1(prefix);
    for (;;) {
      const rows = await region.scanLocal(start, end, PAGE_ROWS);
      for (const { key, value } of rows) entries.push({ key: toLatin1(key), value });
      const last = rows.at(-1);
      if (last === undefined || rows.length < PAGE_ROWS) return entries;
      start = Buffer.concat([last.key, Buffer.alloc(1)]);
    }
  }

  async put(entries: readonly MetadataEntry[]): Promise<void> {
    await this.#execute({
      kind: CommandKind.CMD_PUT_LIST,
      entries: entries.map(({ key, value }) => ({ key: fromLatin1(key), value })),
    });
  }

  async delete(keys: readonly string[]): Promise<void> {
    await this.#execute({
      kind: CommandKind.CMD_DELETE_LIST,
      entries: keys.map((key) => ({ key: fromLatin1(key) })),
    });
  }

  async compareAndPut(key: string, expect: Uint8Array | undefined, value: Uint8Array): Promise<boolean> {
    const { applied } = await this.#execute({
      kind: CommandKind.CMD_COMPARE_AND_PUT,
      key: fromLatin1(key),
      value: asBuffer(value),
      ...(expect === undefined ? {} : { expect: asBuffer(expect) }),
    });
    return applied;
  }

  get featureLevel(): number {
    return this.#engine.featureLevel;
  }

  raiseFeatureLevel(level: number): Promise<void> {
    return this.#engine.raiseFeatureLevel(level);
  }

  onLeadership(listener: (isLeader: boolean) => void): void {
    this.#leadership.listen(listener);
  }

  transferLeadership(timeoutMs: number): Promise<void> {
    return this.#engine.host.transferAllLeaders(timeoutMs);
  }

  async close(): Promise<void> {
    this.#onClosing();
    this.#leadership.stop();
    await this.#engine.close();
  }

  /**
   * Writes must reach the region in call order, with no await before: `Records` and `GuestMetadata` wait only for their
   * last write when they close.
   */
  async #execute(command: CommandInit): Promise<CommandResult> {
    return this.#region().execute(command);
  }

  #region(): RegionHandle {
    return requireRegion(this.#engine);
  }
}

function requireRegion(engine: StoreEngine): RegionHandle {
  const region = engine.region(PD_GROUP);
  if (region !== undefined) return region;
  throw new RheaError("LEADER_NOT_AVAILABLE", "this PD member does not have the metadata region yet");
}

/** PD's group on the engine. */
function engineGroup(engine: StoreEngine): MemberGroup {
  const node = () => engine.host.group(PD_GROUP);
  return {
    get isLoaded() {
      return engine.region(PD_GROUP)?.state === "live";
    },
    get leaderId() {
      return node()?.leaderId ?? 0;
    },
    peers: () =>
      (node()?.listPeers() ?? []).map(({ peerId, role }) => ({ memberId: peerId, isVoter: role === "voter" })),
    progress: () =>
      (node()?.status().progress ?? []).map(({ peerId, role, isCaughtUp, lastActiveMs }) => ({
        memberId: peerId,
        isVoter: role === "voter",
        isCaughtUp,
        silentMs: lastActiveMs,
      })),
    addPeer: async (memberId, role) => requireRegion(engine).addPeer({ peerId: memberId, storeId: memberId, role }),
    removePeer: async (memberId) => requireRegion(engine).removePeer(memberId),
    transferTo: async (memberId) => requireRegion(engine).transferLeadershipTo(memberId),
  };
}
