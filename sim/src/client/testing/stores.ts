/**
 * Real store engines whose regions a test arranges as PD would. Every call lets time pass until it has taken effect,
 * mostly none.
 */
import assert from "node:assert/strict";
import { fromLatin1, silentLogger, sleep, toLatin1, type AuditLog, type Disk, type Net } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL, TxnStepKind, type RegionRouteInit } from "@rhea/proto";
import {
  descriptorToProto,
  openMemoryKv,
  openStoreEngine,
  type InitialRegion,
  type KvEngine,
  type Procedure,
  type RegionHandle,
  type StoreEngine,
  type StoreEngineOptions,
} from "@rhea/store";
import { createRandom, TestDisk, type TestNet, type VirtualTime } from "@rhea/testkit";
import { interceptSteps } from "../../transactions/intercept-steps.js";

/** Where clients reach a store: at its proxy. */
export const addressOf = (storeId: number): string => `store-${storeId}:7410`;
/** Where the store itself listens. */
export const engineAddressOf = (storeId: number): string => `engine-${storeId}:7410`;

export class Stores {
  readonly ids: readonly number[];
  /** Makes the disk of each store that starts. */
  makeDisk = (): Disk => new TestDisk();
  /** Of each store that starts. */
  limits: StoreEngineOptions["limits"] = {};
  featureLevel = FEATURE_LEVEL;
  audit: AuditLog | undefined;
  /** Gives each store that starts its procedures. */
  proceduresOf = (_storeId: number): readonly Procedure[] => [];
  /** The engine snapshots that are open on all stores. */
  pins = 0;
  readonly #time: VirtualTime;
  readonly #net: TestNet;
  readonly #engines: StoreEngine[] = [];
  #resolvesAtMs = 0;
  #nextPeerId = 10_000;

  constructor(time: VirtualTime, net: TestNet, count: number) {
    this.#time = time;
    this.#net = net;
    this.ids = Array.from({ length: count }, (_, i) => i + 1);
  }

  /** Makes regions 10, 11, ... between the split keys, on stores 1 to 3, which lead them in turn. Keys are Latin-1. */
  async start(splitKeys: readonly string[]): Promise<void> {
    const regions = ["", ...splitKeys].map((start, i) => ({
      regionId: 10 + i,
      startKey: fromLatin1(start),
      endKey: fromLatin1(splitKeys[i] ?? ""),
      voters: [1, 2, 3].map((storeId) => ({ peerId: this.#nextPeerId++, storeId })),
    }));
    for (const storeId of this.ids) await this.#time.finish(this.#open(storeId, storeId <= 3 ? regions : []));
    for (const [i, { regionId }] of regions.entries()) await this.elect(regionId, (i % 3) + 1);
  }

  /** The regions as their leaders know them, in order. */
  routes(): RegionRouteInit[] {
    return this.#newest().map(({ descriptor, leader }) => ({ region: descriptorToProto(descriptor), leader }));
  }

  /** All keys and values, as Latin-1. */
  async data(): Promise<Record<string, string>> {
    const all = fromLatin1("");
    const scans = this.#newest().map((region) => region.scanLocal(fromLatin1(region.descriptor.start), all, 10_000));
    const rows = (await this.#time.finish(Promise.all(scans))).flat();
    return Object.fromEntries(rows.map(({ key, value }) => [toLatin1(key), toLatin1(value)]));
  }

  async keys(): Promise<string[]> {
    return Object.keys(await this.data());
  }

  /** Writes past the client under test. */
  async write(keys: readonly string[], value = "v"): Promise<void> {
    const regions = this.#newest();
    const put = (key: string) =>
      regions
        .findLast(({ descriptor }) => descriptor.start <= key)
        ?.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1(key), value: fromLatin1(value) }) ?? assert.fail();
    await this.#time.finish(Promise.all(keys.map(put)));
  }

  /** Has a store lead a region. Ends {@link Stores.depose}. */
  async elect(regionId: number, storeId: number): Promise<void> {
    this.#net.sim.intercept = undefined;
    const engine = this.#engines[storeId - 1];
    await this.#time.until(`store ${storeId} has region ${regionId}`, () => engine?.region(regionId)?.state === "live");
    const wanted = engine?.region(regionId) ?? assert.fail();
    if (!this.#peers(regionId).some(({ isLeader }) => isLeader)) engine?.host.group(regionId)?.campaign();
    const leader = await this.#leader(regionId);
    if (leader.peerId !== wanted.peerId) await this.#time.finish(leader.transferLeadershipTo(wanted.peerId));
    await this.#time.until(`store ${storeId} leads region ${regionId}`, () => wanted.isLeader);
    await this.#time.settle();
  }

  /** Drops all messages between the stores, and waits until none of them knows a leader. */
  async depose(): Promise<void> {
    this.#net.sim.intercept = (_path, from, to, bytes) =>
      from.startsWith("engine") && to.startsWith("engine") ? undefined : bytes;
    const isLed = (engine: StoreEngine): boolean => engine.regions().some(({ leader }) => leader !== undefined);
    await this.#time.until("no leader", () => !this.#engines.some(isLed));
  }

  /** The child takes the keys from `key` on; `leader` leads it. */
  async split(regionId: number, key: string, childId: number, leader: number): Promise<void> {
    const parent = await this.#leader(regionId);
    const peerIds = parent.descriptor.peers.map(() => this.#nextPeerId++);
    await this.#time.finish(parent.split(fromLatin1(key), childId, peerIds));
    await this.elect(childId, leader);
  }

  /** Puts a region on these stores and no others; the first one leads. */
  async move(regionId: number, storeIds: readonly [number, ...number[]]): Promise<void> {
    const before = await this.#leader(regionId);
    const { peers } = before.descriptor;
    for (const storeId of storeIds.filter((id) => !peers.some((peer) => peer.storeId === id)))
      await this.#time.finish(before.addPeer({ peerId: this.#nextPeerId++, storeId, role: "voter" }));
    await this.elect(regionId, storeIds[0]);
    const after = await this.#leader(regionId);
    for (const { peerId, storeId } of peers)
      if (!storeIds.includes(storeId)) await this.#time.finish(after.removePeer(peerId));
  }

  /** Adds a replica that does not vote, and waits until it has the data. */
  async addLearner(regionId: number, storeId: number): Promise<void> {
    const leader = await this.#leader(regionId);
    await this.#time.finish(leader.addPeer({ peerId: this.#nextPeerId++, storeId, role: "learner" }));
    await this.#time.until("a learner", () => this.#engines[storeId - 1]?.region(regionId)?.state === "live");
  }

  /** Marks a store as slow, as PD's heartbeat response does. */
  markSlow(storeId: number, slowCause: string): void {
    Object.assign(this.#engines[storeId - 1] ?? assert.fail(), { slowCause });
  }

  /**
   * Holds back all that other stores send to this one, and with `isBothWays` what it sends to them. Clients still reach
   * it.
   */
  cutOff(storeId: number, isBothWays = true): void {
    for (const other of this.ids.filter((id) => id !== storeId)) {
      this.#net.sim.block(`engine-${other}`, `engine-${storeId}`);
      if (isBothWays) this.#net.sim.block(`engine-${storeId}`, `engine-${other}`);
    }
  }

  /** Ends {@link Stores.cutOff}: what was held back arrives late. */
  reconnect(): void {
    this.#net.sim.unblockAll();
  }

  get appliedIndexes(): number[] {
    return this.#newest().map(({ appliedIndex }) => appliedIndex);
  }

  /** Holds back the steps by which a store resolves intents on other stores, until this much time has passed. */
  delayResolves(forMs: number): void {
    this.#resolvesAtMs = this.#time.nowMs + forMs;
  }

  #delayingResolves(net: Net): Net {
    return interceptSteps(net, ({ txn }, send) => {
      const delayMs = this.#resolvesAtMs - this.#time.nowMs;
      const isHeld = delayMs > 0 && txn?.kind === TxnStepKind.TXN_RESOLVE;
      return isHeld ? sleep(this.#time.scheduler, delayMs).then(send) : send();
    });
  }

  #countingPins(kv: KvEngine): KvEngine {
    const open = kv.snapshot.bind(kv);
    kv.snapshot = () => {
      const snapshot = open();
      this.pins++;
      return { ...snapshot, close: () => snapshot.close().finally(() => this.pins--) };
    };
    return kv;
  }

  #peers(regionId: number): RegionHandle[] {
    return this.#engines.flatMap((engine) => engine.region(regionId) ?? []);
  }

  async #leader(regionId: number): Promise<RegionHandle> {
    const find = () => this.#peers(regionId).find(({ isLeader }) => isLeader);
    await this.#time.until(`a leader of region ${regionId}`, () => find() !== undefined);
    await this.#time.settle();
    return find() ?? assert.fail();
  }

  /** One peer of each region, the leader if there is one, in the order of their keys. */
  #newest(): RegionHandle[] {
    const peers = this.#engines.flatMap((engine) => engine.regions());
    const ranked = peers.sort((a, b) => Number(a.isLeader) - Number(b.isLeader));
    const chosen = new Map(ranked.map((peer) => [peer.regionId, peer]));
    return [...chosen.values()].sort((a, b) => (a.descriptor.start < b.descriptor.start ? -1 : 1));
  }

  async #open(storeId: number, initialRegions: readonly InitialRegion[]): Promise<void> {
    const { clock, scheduler } = this.#time;
    const [disk, rng, net] = [this.makeDisk(), createRandom(storeId), this.#net.of(engineAddressOf(storeId))];
    const engine = await openStoreEngine({
      env: { clock, scheduler, rng, disk, net: this.#delayingResolves(net), logger: silentLogger, audit: this.audit },
      clusterId: 1,
      storeId,
      incarnation: 1,
      bootNonce: rng.bytes(16),
      kv: this.#countingPins(await openMemoryKv({ disk, directory: "kv" })),
      logDirectory: "log",
      snapshotDirectory: "snapshots",
      initialRegions,
      procedures: this.proceduresOf(storeId),
      limits: { scanRows: 100, ...this.limits },
      resolveStore: engineAddressOf,
      clientAddress: addressOf,
      knownStores: () => this.ids.map((id) => ({ storeId: id, address: addressOf(id) })),
      onFatal: (error) => assert.fail(error),
    });
    await engine.raiseFeatureLevel(this.featureLevel);
    const server = net.createServer();
    engine.addServices(server);
    await server.listen(engineAddressOf(storeId));
    this.#engines.push(engine);
  }
}
