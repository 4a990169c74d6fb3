import { strict as assert } from "node:assert";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { loadConfig, silentLogger, type Logger, type RheaError, type RpcChannel } from "@rhea/common";
import { nodeDisk, nodeRng } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { FEATURE_LEVEL, PdMethods, type PdToStore } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { PD_CONFIG } from "./config-schema.js";
import { FIRST_MEMBER, openMemberIdentity, setMemberId } from "../metadata/index.js";
import type { RunningPd } from "../process/index.js";
import { startPd, type PdConfig } from "./start-pd.js";

const header = { clusterId: 3 };
const deadline = { timeoutMs: 10_000 };

/** A new store, and the region with which it begins a cluster under the next two ids. */
function founder(storeId: number) {
  const life = { uuid: Buffer.alloc(16, 7), incarnation: 1, bootNonce: Buffer.alloc(16) };
  const store = { storeId, name: "s1", featureLevel: FEATURE_LEVEL, address: "127.0.0.1:1", ...life };
  const peer = { peerId: storeId + 2, storeId };
  return { store, peer, region: { regionId: storeId + 1, epoch: { confVer: 1, version: 1 }, peers: [peer] } };
}

describe("startPd", () => {
  let pd: RunningPd | undefined;
  let channel: RpcChannel | undefined;
  let warnings: string[];
  let orders: unknown[];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message, fields) => {
      if (message === "a store is told that its peer is not a member") orders.push({ level, ...fields });
      if (level === "warn") warnings.push(message);
    },
  };

  beforeEach(() => {
    warnings = [];
    orders = [];
  });

  afterEach(async () => {
    await stop();
  });
  const at = folderPerTest();

  function configOf(argv: readonly string[]): PdConfig {
    const identity = ["--name", "pd-1", "--cluster-id", "3", "--data-dir", at("pd")];
    const ports = ["--address", "127.0.0.1:0", "--status-address", "127.0.0.1:0"];
    return loadConfig(PD_CONFIG, { argv: [...identity, ...ports, ...argv], env: { RHEA_INSECURE: "true" } });
  }

  async function start(...argv: string[]): Promise<RpcChannel> {
    pd = await startPd(configOf(argv), logger, (error) => assert.fail(error));
    await pd.ready;
    channel = grpcNet().connect(pd.address);
    return channel;
  }

  async function stop(): Promise<void> {
    channel?.close();
    await pd?.close();
    pd = undefined;
  }

  it("logs the proof when it tells a store that its peer is no member", async () => {
    const rpc = await start("--replicas", "1", "--initial-state", "new");
    const { firstId: storeId } = await rpc.unary(PdMethods.AllocId, { header, count: 4 }, deadline);
    const [regionId, peerId, leader] = [storeId + 1, storeId + 2, { peerId: storeId + 3, storeId }];
    const { store, region } = founder(storeId);
    await rpc.unary(PdMethods.PutStore, { header, store }, deadline);
    await rpc.unary(PdMethods.Bootstrap, { header, store, region }, deadline);
    const epoch = { confVer: 7, version: 2 };
    const stream = rpc.stream(PdMethods.Heartbeats);
    await new Promise((resolve) => {
      stream.listen({ onMessage: ({ destroy }) => destroy.forEach(resolve), onClose: resolve });
      stream.send({ header, store, regions: [{ region: { regionId, epoch, peers: [leader] }, leader, term: 6 }] });
    });
    assert.deepEqual(orders, [{ level: "info", storeId, regionId, peerId, ...epoch, members: `${leader.peerId}` }]);
  });

  it("admits no store after an empty start until it is initialized, however often it restarts @slow", async () => {
    for (const flags of [[], [], ["--initial-state", "existing"]]) {
      const rpc = await start(...flags);
      await assert.rejects(rpc.unary(PdMethods.AllocId, { header }, deadline), { code: "NOT_BOOTSTRAPPED" });
      await stop();
    }
    for (const wasInitialized of [false, true]) {
      const rpc = await start();
      assert.equal((await rpc.unary(PdMethods.InitCluster, { header }, deadline)).wasInitialized, wasInitialized);
      assert.equal((await rpc.unary(PdMethods.AllocId, { header }, deadline)).count, 1);
      await stop();
    }
  });

  it("needs no init after a start with --initial-state new or --await-restore @slow", async () => {
    for (const flags of [["--initial-state", "new"], ["--await-restore"]]) {
      // The first start shows that the flags end a wait, and the last that it stays ended.
      await start().then(stop);
      for (const given of [flags, []]) {
        assert.equal((await (await start(...given)).unary(PdMethods.AllocId, { header }, deadline)).count, 1);
        await stop();
      }
      rmSync(at("pd"), { recursive: true });
    }
  });

  it("shows paused scheduling on /debug/cluster under both names", async () => {
    await start("--schedule.is-paused");
    const response = await fetch(`http://${pd?.statusAddress ?? ""}/debug/cluster`);
    const { settings } = (await response.json()) as { settings: Record<string, unknown> };
    assert.deepEqual([settings["schedulingPaused"], settings["isSchedulingPaused"]], [true, true]);
  });

  it("bootstraps a cluster over the network and knows it after a restart @slow", async () => {
    let rpc = await start("--replicas", "1", "--initial-state", "new");
    const info = await rpc.unary(PdMethods.ClusterInfo, {}, deadline);
    assert.equal(info.bootstrapped, false);
    assert.equal(info.members[0]?.address, pd?.address);
    assert.equal(info.config?.replicas, 1);
    const { firstId: storeId } = await rpc.unary(PdMethods.AllocId, { header, count: 3 }, deadline);
    const { store, peer, region } = founder(storeId);
    await rpc.unary(PdMethods.PutStore, { header, store }, deadline);
    for (const when of ["at first", "asked again after a restart"]) {
      const { won } = await rpc.unary(PdMethods.Bootstrap, { header, store, region }, deadline);
      assert.equal(won, true, when);
    }
    await assert.rejects(rpc.unary(PdMethods.AllocId, { header: { clusterId: 9 } }, deadline), {
      code: "CLUSTER_MISMATCH",
    });

    const stream = rpc.stream(PdMethods.Heartbeats);
    const first = new Promise<PdToStore>((resolve) => stream.listen({ onMessage: resolve, onClose: () => undefined }));
    stream.send({
      header,
      store,
      fullRound: true,
      stats: { storeId, capacity: 1e12, available: 5e11 },
      regions: [{ region, leader: peer, term: 6 }],
    });
    const answer = await first;
    assert.equal(answer.error, null);
    assert.equal(answer.stores[0]?.name, "s1");
    await stop();

    rpc = await start("--initial-state", "existing");
    const found = await rpc.unary(PdMethods.GetRegion, { header, key: Buffer.from("k") }, deadline);
    assert.equal(found.routes[0]?.region?.regionId, storeId + 1);
    // Nothing that callers would repeat: there is no such region.
    await assert.rejects(rpc.unary(PdMethods.GetRegion, { header, regionId: 99 }, deadline), { code: "NOT_FOUND" });
    const { firstId: next } = await rpc.unary(PdMethods.AllocId, { header, count: 1 }, deadline);
    assert.ok(next > storeId + 2);
    const second = rpc.stream(PdMethods.Heartbeats);
    const refusal = new Promise<PdToStore>((resolve) =>
      second.listen({ onMessage: resolve, onClose: () => undefined }),
    );
    second.send({ header, store: { ...store, bootNonce: Buffer.alloc(16, 1) }, fullRound: true });
    assert.equal((await refusal).error?.code, "STALE_IDENTITY");
  });

  it("begins PD in a directory that was to join members which are all lost", async () => {
    const place = { disk: nodeDisk, rng: nodeRng, directory: at("pd"), name: "pd-1" };
    await openMemberIdentity({ ...place, clusterId: 3, copyOf: [], isExpected: false, joins: true });
    await assert.rejects(start(), { code: "INVALID_CONFIG" });
    const rpc = await start("--initial-state", "lost");
    const { members } = await rpc.unary(PdMethods.ClusterInfo, {}, deadline);
    assert.deepEqual(
      members.map(({ memberId }) => memberId),
      [FIRST_MEMBER],
    );
  });

  it("does not wait for ever for lost members that had given it an id", async () => {
    const place = { disk: nodeDisk, rng: nodeRng, directory: at("pd"), name: "pd-1" };
    const identity = await openMemberIdentity({ ...place, clusterId: 3, copyOf: [], isExpected: false, joins: true });
    await setMemberId(nodeDisk, at("pd"), identity, { clusterId: 3, memberId: 7 });
    await assert.rejects(start("--initial-state", "lost"), {
      code: "DISK_LOST",
      message: /delete .*pd to reinitialize/,
    });
  });

  it("leaves the identity of a member that runs alone when it is started a second time", async () => {
    await start();
    // The member that runs notes by itself that it is ready, sooner or later.
    const identity = () => readFileSync(at("pd", "identity.json"), "utf8").replace(/"isReady":\w+/, "");
    const before = identity();
    await assert.rejects(
      startPd(configOf([]), silentLogger, (error) => assert.fail(error)),
      { code: "LOCKED" },
    );
    assert.equal(identity(), before);
  });

  it("ends when its directory is deleted while it runs @slow", async () => {
    const error = await new Promise<RheaError>((resolve, reject) => {
      startPd(configOf([]), silentLogger, resolve)
        .then(async (started) => {
          pd = started;
          await started.ready;
          rmSync(at("pd"), { recursive: true });
        })
        .catch(reject);
    });
    assert.equal(error.code, "DISK_LOST");
    // Closing flushes whatever is pending, which cannot become durable without the directory.
    await pd?.close().catch((failure: unknown) => assert.equal((failure as RheaError).code, "DISK_FAILED"));
    pd = undefined;
  });

  it("starts with times that an earlier version took, raised to the least, and says so once", async () => {
    const rpc = await start("--schedule.disconnected-after-ms", "5000", "--schedule.max-down-time-ms", "5500");
    const { config } = await rpc.unary(PdMethods.ClusterInfo, {}, deadline);
    assert.deepEqual([config?.disconnectedAfterMs, config?.maxDownTimeMs], [6000, 6000]);
    assert.equal(warnings.filter((message) => message.includes("raising it")).length, 1);
  });

  it("refuses a lost disk, another cluster's directory, and replicas that are not odd", async () => {
    await assert.rejects(start("--initial-state", "existing"), { code: "DISK_LOST" });
    await assert.rejects(start("--replicas", "2"), { code: "INVALID_CONFIG" });
    await start();
    await stop();
    await assert.rejects(start("--cluster-id", "4"), { code: "CLUSTER_MISMATCH" });
    rmSync(at("pd", "data"), { recursive: true });
    rmSync(at("pd", "log"), { recursive: true });
    assert.ok(existsSync(at("pd", "identity.json")));
    await assert.rejects(start(), { code: "CORRUPTION" });
  });
});
