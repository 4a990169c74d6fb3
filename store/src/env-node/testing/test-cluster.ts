/** Several real engines in one process, talking over gRPC on loopback. Tests only. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EMPTY_BYTES, silentLogger, type Environment, type RheaError, type RpcServer } from "@rhea/common";
import { nodeClock, nodeDisk, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { polling } from "@rhea/testkit";
import type { RegionHandle, StoreLimits } from "../../base/api.js";
import { openEngine } from "../../engine/open-engine.js";
import type { StoreEngineCore } from "../../engine/store-engine.js";
import type { KvEngine } from "../../kv/engine.js";
import { openMemoryKv } from "../../kv/memory-engine.js";
import { openLevelKv } from "../leveldb-engine.js";

interface Member {
  readonly engine: StoreEngineCore;
  readonly server: RpcServer;
  readonly kv: KvEngine;
}

/** Over the whole keyspace, on the first `count` stores. */
const firstRegion = (count: number) => ({
  regionId: 2,
  startKey: EMPTY_BYTES,
  endKey: EMPTY_BYTES,
  voters: [1, 2, 3].slice(0, count).map((storeId) => ({ storeId, peerId: 10 + storeId })),
});

interface Options extends Partial<Pick<Environment, "clock" | "disk">> {
  /** Of the first region, 1 to 3; default 3. */
  readonly voters?: number;
  readonly limits?: Partial<StoreLimits>;
}

/** Stores 1..n by id; started and stopped one by one. */
export class TestCluster {
  readonly #fatal: RheaError[] = [];
  readonly until = polling(nodeScheduler, 20_000);
  readonly #root = mkdtempSync(join(tmpdir(), "rhea-cluster-"));
  readonly #members = new Map<number, Member>();
  readonly #addresses = new Map<number, string>();
  readonly #kind: "leveldb" | "memory";
  readonly #options: Options;
  #incarnation = 0;

  constructor(kind: "leveldb" | "memory", options: Options = {}) {
    this.#kind = kind;
    this.#options = options;
  }

  /** Has a store's `kv`, `log` and `snapshots`. */
  directoryOf(storeId: number): string {
    return join(this.#root, String(storeId));
  }

  engine(storeId: number): StoreEngineCore {
    return this.#member(storeId).engine;
  }

  /** What a store keeps its regions in, for tests that change it behind their back. */
  kv(storeId: number): KvEngine {
    return this.#member(storeId).kv;
  }

  #member(storeId: number): Member {
    return this.#members.get(storeId) ?? assert.fail(`store ${storeId} does not run`);
  }

  async start(storeId: number): Promise<void> {
    const { clock = nodeClock, disk = nodeDisk, voters = 3, limits = {} } = this.#options;
    const directory = this.directoryOf(storeId);
    await nodeDisk.mkdir(join(directory, "snapshots"));
    const kvDirectory = join(directory, "kv");
    const kv =
      this.#kind === "leveldb"
        ? await openLevelKv({ directory: kvDirectory })
        : await openMemoryKv({ disk: nodeDisk, directory: kvDirectory });
    const net = grpcNet();
    const engine = await openEngine({
      env: { clock, scheduler: nodeScheduler, rng: nodeRng, disk, net, logger: silentLogger },
      clusterId: 1,
      storeId,
      incarnation: ++this.#incarnation,
      bootNonce: nodeRng.bytes(16),
      kv,
      logDirectory: join(directory, "log"),
      snapshotDirectory: join(directory, "snapshots"),
      initialRegions: storeId <= voters ? [firstRegion(voters)] : [],
      limits,
      raft: { tickMs: 20 },
      resolveStore: (id) => this.#addresses.get(id),
      knownStores: () => [...this.#addresses.keys()].map((id) => ({ storeId: id })),
      onFatal: (error) => this.#fatal.push(error),
    });
    await engine.raiseFeatureLevel(FEATURE_LEVEL);
    const server = net.createServer();
    engine.addServices(server);
    this.#addresses.set(storeId, await server.listen(this.#addresses.get(storeId) ?? "127.0.0.1:0"));
    this.#members.set(storeId, { engine, server, kv });
  }

  /** Where a store listens, or did. */
  addressOf(storeId: number): string {
    return this.#addresses.get(storeId) ?? "";
  }

  async stop(storeId: number): Promise<void> {
    const member = this.#members.get(storeId);
    if (member === undefined) return;
    this.#members.delete(storeId);
    await member.server.close(0);
    await member.engine.close();
    await member.kv.close();
  }

  /** Fails if a store had to stop. */
  async destroy(): Promise<void> {
    for (const storeId of [...this.#members.keys()]) await this.stop(storeId);
    rmSync(this.#root, { recursive: true });
    assert.deepEqual(this.#fatal, []);
  }

  /** Writes through whoever leads the region. */
  async put(regionId: number, key: string, value: string): Promise<void> {
    const command = { kind: CommandKind.CMD_PUT, key: Buffer.from(key), value: Buffer.from(value) };
    await this.until(`put ${key}`, async () => (await this.leader(regionId)).execute(command));
  }

  leader(regionId: number): Promise<RegionHandle> {
    return this.until(`a leader of region ${regionId}`, () =>
      [...this.#members.values()]
        .map(({ engine }) => engine.region(regionId))
        .find((region) => region?.isLeader === true),
    );
  }
}
