/**
 * Real engines on real raft, in virtual time, with disks that lose what was not synced and a network that can be cut.
 * Tests only.
 */
import assert from "node:assert/strict";
import { RheaError, silentLogger, toLatin1, fromLatin1, retry, type Net } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL, ReadKind, type CommandInit, type CommandResult, type ReadInit } from "@rhea/proto";
import type { HostLimits } from "@rhea/raft";
import { TestNet, VirtualTime, createProcessTime, createRandom, createSimDisk, type SimDisk } from "@rhea/testkit";
import type { RegionHandle } from "../base/api.js";
import { openEngine } from "../engine/open-engine.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { KvEngine } from "../kv/engine.js";
import { openMemoryKv } from "../kv/memory-engine.js";
import type { Region } from "../region/region.js";

const FIRST_STORES = [1, 2, 3];

/**
 * Stores 1 to 3 begin with region 1 over all keys. A region's first peer on a store has the id `10 * region + store`.
 */
export class VirtualStores {
  readonly time = new VirtualTime();
  readonly net = new TestNet(this.time, 1);
  /** How many calls the stores have made, by path. */
  readonly unaryCalls = new Map<string, number>();
  /** The level to which stores are raised when they start. */
  featureLevel = FEATURE_LEVEL;
  readonly #random;
  readonly #raft: Partial<HostLimits>;
  readonly #disks = new Map<number, SimDisk>();
  readonly #running = new Map<number, { parts: { kill(): void }[]; engine?: StoreEngineCore; kv?: KvEngine }>();
  readonly #fatal: RheaError[] = [];
  #starts = 0;

  constructor(seed = 1, raft: Partial<HostLimits> = {}) {
    this.#random = createRandom(seed);
    this.#raft = raft;
  }

  /** Starts the first three, and splits at these keys: the regions are 1, 2, ... from the left. */
  async begin(...splitKeys: string[]): Promise<this> {
    for (const storeId of FIRST_STORES) await this.start(storeId);
    for (const [at, key] of splitKeys.entries()) await this.split(at + 1, key, at + 2);
    for (let regionId = 1; regionId <= splitKeys.length + 1; regionId++) await this.lead(regionId, 1);
    return this;
  }

  async start(storeId: number): Promise<void> {
    const time = createProcessTime(this.time, this.#random, { rate: 1, wallOffsetMs: 0 });
    const network = this.net.sim.processNet(`store-${storeId}`, time);
    const drive = this.#disks.getOrInsertComputed(storeId, () => createSimDisk(this.time, this.#random));
    this.#running.set(storeId, { parts: [time, network] });
    const { clock, scheduler } = time;
    const [disk, net] = [drive.view(time), this.#countingCalls(network.net)];
    const voters = FIRST_STORES.map((id) => ({ storeId: id, peerId: 10 + id }));
    const first = { regionId: 1, startKey: fromLatin1(""), endKey: fromLatin1(""), voters };
    const open = async (): Promise<void> => {
      const kv = await openMemoryKv({ disk, directory: "/kv" });
      const engine = await openEngine({
        env: { clock, scheduler, rng: this.#random, disk, net, logger: silentLogger },
        clusterId: 1,
        storeId,
        incarnation: ++this.#starts,
        bootNonce: this.#random.bytes(16),
        kv,
        logDirectory: "/log",
        snapshotDirectory: "/snapshots",
        initialRegions: FIRST_STORES.includes(storeId) ? [first] : [],
        limits: { reserveBytes: 0 },
        raft: this.#raft,
        resolveStore: (id) => `store-${id}:1`,
        knownStores: () => [...this.#disks.keys()].map((id) => ({ storeId: id })),
        onFatal: (error) => this.#fatal.push(error),
      });
      await engine.raiseFeatureLevel(this.featureLevel);
      const server = net.createServer();
      engine.addServices(server);
      await server.listen(`store-${storeId}:1`);
      this.#running.set(storeId, { parts: [time, network], engine, kv });
    };
    await this.time.finish(open());
  }

  #countingCalls(net: Net): Net {
    const connect: Net["connect"] = (address) => {
      const channel = net.connect(address);
      const unary = channel.unary.bind(channel);
      channel.unary = (method, request, options) => {
        this.unaryCalls.set(method.path, (this.unaryCalls.get(method.path) ?? 0) + 1);
        return unary(method, request, options);
      };
      return channel;
    };
    return { ...net, connect };
  }

  /** As by a loss of power. */
  crash(storeId: number): void {
    for (const part of this.#running.get(storeId)?.parts ?? []) part.kill();
    this.#running.delete(storeId);
    this.#disks.get(storeId)?.crash();
  }

  async restart(...storeIds: number[]): Promise<void> {
    for (const storeId of storeIds) this.crash(storeId);
    for (const storeId of storeIds) await this.start(storeId);
  }

  isolate(storeId: number): void {
    this.net.isolate(
      `store-${storeId}`,
      [...this.#disks.keys()].map((id) => `store-${id}`),
    );
  }

  engine(storeId: number): StoreEngineCore {
    return this.#running.get(storeId)?.engine ?? assert.fail(`store ${storeId} does not run`);
  }

  kv(storeId: number): KvEngine {
    return this.#running.get(storeId)?.kv ?? assert.fail(`store ${storeId} does not run`);
  }

  replica(regionId: number, storeId: number): Region {
    return this.engine(storeId).internal(regionId) ?? assert.fail(`region ${regionId} is not on store ${storeId}`);
  }

  /** What a store holds, as `1[,m) 2[m,)`, with the state of a merge behind a region that is in one. */
  shape(storeId: number): string {
    const regions = [...this.engine(storeId).internals()].sort((a, b) => a.regionId - b.regionId);
    return regions
      .map(
        ({ regionId, descriptor: { start, end }, mergeState }) =>
          `${regionId}[${start},${end})${mergeState?.state ?? ""}`,
      )
      .join(" ");
  }

  /** Lets time pass until the stores hold this, and requires that none has had to stop or has a peer in error. */
  async becomes(shape: string, storeIds = FIRST_STORES): Promise<void> {
    const shapes = (): string[] => storeIds.map((storeId) => this.shape(storeId));
    await this.time.until(shape, () => shapes().every((one) => one === shape), 60_000).catch(() => undefined);
    assert.deepEqual(this.#fatal, []);
    assert.deepEqual(
      storeIds.flatMap((storeId) => this.engine(storeId).faults()),
      [],
    );
    assert.deepEqual(
      shapes(),
      storeIds.map(() => shape),
    );
  }

  /** Of several, the one of the newest term. */
  async leader(regionId: number): Promise<RegionHandle> {
    const find = (): RegionHandle | undefined =>
      [...this.#running.values()]
        .flatMap(({ engine }) => engine?.region(regionId) ?? [])
        .filter(({ isLeader }) => isLeader)
        .sort((a, b) => b.term - a.term)[0];
    await this.time.until(`a leader of region ${regionId}`, () => find() !== undefined);
    return find() ?? assert.fail();
  }

  /** Runs something at a region's leader, again for as long as that is worth it. */
  async at<T>(regionId: number, run: (leader: RegionHandle) => Promise<T>): Promise<T> {
    return retry(async () => this.time.finish(run(await this.leader(regionId))), {
      attempts: 101,
      isRetryable: ({ retryable }) => retryable,
      beforeRetry: () => this.time.advance(100),
    });
  }

  async lead(regionId: number, storeId: number): Promise<void> {
    await this.at(regionId, async (leader) => {
      const peerId = leader.descriptor.peers.find((peer) => peer.storeId === storeId)?.peerId ?? 0;
      if (leader.peerId !== peerId) await leader.transferLeadershipTo(peerId);
    });
    await this.time.advance(50);
  }

  async split(regionId: number, key: string, childId: number): Promise<void> {
    await this.at(regionId, (leader) =>
      leader.split(
        fromLatin1(key),
        childId,
        leader.descriptor.peers.map(({ storeId }) => 10 * childId + storeId),
      ),
    );
  }

  /** Asks for a merge once. No time passes until the caller lets it. */
  async beginMerge(targetId: number, sourceId: number): Promise<{ readonly outcome: Promise<RheaError | "merged"> }> {
    const [{ descriptor }, target] = [await this.leader(sourceId), await this.leader(targetId)];
    return {
      outcome: target.merge(descriptor).then(
        () => "merged" as const,
        (error: unknown) => RheaError.from(error),
      ),
    };
  }

  async merge(targetId: number, sourceId: number): Promise<void> {
    const { outcome } = await this.beginMerge(targetId, sourceId);
    assert.equal(await this.time.finish(outcome), "merged");
  }

  execute(regionId: number, command: CommandInit): Promise<CommandResult> {
    return this.at(regionId, (leader) => leader.execute(command));
  }

  put(regionId: number, key: string, value: string, more: CommandInit = {}): Promise<CommandResult> {
    return this.execute(regionId, {
      kind: CommandKind.CMD_PUT,
      key: fromLatin1(key),
      value: fromLatin1(value),
      ...more,
    });
  }

  read(regionId: number, read: ReadInit): ReturnType<RegionHandle["read"]> {
    return this.at(regionId, (leader) => leader.read(read));
  }

  async get(regionId: number, key: string): Promise<string | undefined> {
    const { value } = await this.read(regionId, { kind: ReadKind.READ_GET, key: fromLatin1(key) });
    return value === null ? undefined : toLatin1(value);
  }

  /** Requires that all replicas of a region answer a comparison, with the same digest. */
  async verify(regionId: number): Promise<void> {
    const { replicas } = await this.at(regionId, ({ leader }) =>
      this.engine(leader?.storeId ?? 0).comparisons.compare(regionId),
    );
    assert.deepEqual(
      replicas.filter(({ state }) => state !== "equal"),
      [],
    );
  }
}
