import assert from "node:assert/strict";
import { chmodSync, cpSync, readdirSync, readlinkSync, rmSync, statSync, symlinkSync } from "node:fs";
import { connect } from "@rhea/client/env-node";
import { silentLogger, type Disk, type RheaError } from "@rhea/common";
import { lockDirectory, nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { FEATURE_LEVEL, RaftMethods } from "@rhea/proto";
import { folderPerTest, freePort, polling } from "@rhea/testkit";
import type { EmbedOptions, StoreOptions } from "../options.js";
import { embedOn, initNode, type EmbeddedRhea } from "./embed.js";

/** A loopback address of this process's own: nobody takes a port there while its node is away. */
const IP = `127.1.${(process.pid >> 8) & 255}.${process.pid & 255}`;
const until = polling(nodeScheduler, 30_000);
const untilTrue = (what: string, holds: () => boolean | Promise<boolean>) =>
  until(what, async () => (await holds()) || undefined);

const metric = async (kv: EmbeddedRhea, name: string) =>
  Number(
    (await kv.metrics())
      .split("\n")
      .find((line) => line.startsWith(`rhea_store_${name} `))
      ?.split(" ")[1] ?? 0,
  );

/** The real disk, whose syncs fail on request. */
function breakableDisk() {
  const state = { isBroken: false };
  const open: Disk["open"] = async (path, options) => {
    const file = await nodeDisk.open(path, options);
    const sync = file.datasync.bind(file);
    const failure = Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO", syscall: "fdatasync" });
    file.datasync = () => (state.isBroken ? Promise.reject(failure) : sync());
    return file;
  };
  return { state, disk: { ...nodeDisk, open } };
}

describe("embed", function () {
  this.timeout(90_000);
  const running: EmbeddedRhea[] = [];
  const failures: RheaError[] = [];
  const { env } = process;
  let initializes: boolean;

  beforeEach(() => void (initializes = true));
  beforeEach(() => (process.env = { ...env, XDG_STATE_HOME: at("state") }));
  afterEach(async () => {
    process.env = env;
    for (const node of running.splice(0)) await node.close();
    assert.deepEqual([failures.splice(0), openFiles()], [[], []]);
  });
  const at = folderPerTest();

  /** Only Linux lists them. */
  const openFiles = () =>
    (process.platform === "linux" ? readdirSync("/proc/self/fd") : [])
      .filter((fd) => statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false }) !== undefined)
      .map((fd) => readlinkSync(`/proc/self/fd/${fd}`))
      .filter((path) => path.startsWith(at()));

  /** A node of several gets its `initNode` first, unless that has been switched off. */
  async function start(store: Partial<StoreOptions> = {}, more: Partial<EmbedOptions> = {}, disk = nodeDisk) {
    const options = {
      storeEngineOptions: { rocksDBOptions: { dbPath: at("db") }, raftDataPath: at("raft"), ...store },
      logger: silentLogger,
      failoverRetries: 5,
      onFatal: (error: RheaError) => failures.push(error),
      ...more,
    };
    if (initializes && options.initialServerList !== undefined)
      await initNode(options).catch((error: unknown) => {
        if ((error as RheaError).code !== "ALREADY_EXISTS") throw error;
      });
    const node = await embedOn(disk, options);
    running.push(node);
    return node;
  }

  /** Returns how to start node 0, 1 or 2. They share their folders, as in the guide. */
  async function threeNodes() {
    const free = new Set<number>();
    while (free.size < 3) free.add(await freePort());
    const ports = [...free].sort();
    const initialServerList = ports.map((port) => `${IP}:${port}`).join();
    return (i: number, disk = nodeDisk, more: Partial<EmbedOptions> = {}, store: Partial<StoreOptions> = {}) =>
      start({ serverAddress: { ip: IP, port: ports[i]! }, ...store }, { initialServerList, ...more }, disk);
  }

  it("repeats no sequence number after its folders are put back from a copy @slow", async () => {
    const nextNumber = async (): Promise<number> => {
      const node = await start();
      return (await node.getSequence("invoices").finally(() => node.close())).start;
    };
    const copy = (from: string, to: string): void => {
      rmSync(at(to), { recursive: true, force: true });
      cpSync(at(from), at(to), { recursive: true });
    };
    await nextNumber();
    for (const folder of ["db", "raft"]) copy(folder, `${folder}.copy`);
    assert.equal(await nextNumber(), 1);
    for (const folder of ["db", "raft"]) copy(`${folder}.copy`, folder);
    assert.ok((await nextNumber()) > 1);
  });

  for (const storageType of ["RocksDB", "Memory"] as const) {
    it(`needs no port, and finds its data again (${storageType})`, async () => {
      const first = await start({ storageType }, { splitKeys: ["m"] });
      assert.equal(first.address, undefined);
      await Promise.all([first.put("a", "1"), first.put("z", "2")]);
      await Promise.all([first.close(), first.close()]);
      await assert.rejects(first.get("a"), { code: "SHUTTING_DOWN" });
      const second = await start({ storageType, serverAddress: { port: 0 } }, { splitKeys: ["m"] });
      const outside = await connect({ stores: [second.address ?? ""] });
      assert.equal((await outside.multiGet(["a", "z"]).finally(() => outside.close())).join(), "1,2");
    });
  }

  it("leaves the process's events alone, and keeps other users out of its folders", async () => {
    const listeners = () => process.eventNames().map((name) => [name, process.listenerCount(name)]);
    const before = listeners();
    await (await start()).put("a", "1");
    assert.deepEqual(listeners(), before);
    for (const folder of ["db", "raft"]) assert.equal(statSync(at(folder, "store-1")).mode & 0o777, 0o700);
  });

  it("refuses folders that another node of the process has, under any name", async () => {
    const first = await start();
    symlinkSync(at("db"), at("alias"));
    await assert.rejects(start({ rocksDBOptions: { dbPath: at("alias") } }), { code: "LOCKED" });
    await first.put("a", "1");
  });

  it("holds its folders by a lock that other threads see, and takes none that they hold @slow", async () => {
    const first = await start();
    for (const folder of ["db", "raft"]) await assert.rejects(lockDirectory(at(folder, "store-1")), { code: "LOCKED" });
    await first.close();
    const held = await lockDirectory(at("raft", "store-1"));
    await assert.rejects(start(), { code: "LOCKED" });
    await held.release();
    await (await start()).put("a", "1");
  });

  it("refuses its folders to another layout, cluster, engine or log @slow", async () => {
    const first = await start();
    await first.put("a", "1");
    await first.close();
    const otherLayout = { code: "INVALID_CONFIG", message: /Nodes and regions cannot change/ };
    await assert.rejects((await threeNodes())(1), otherLayout);
    await assert.rejects(start({}, { splitKeys: ["m"] }), otherLayout);
    await assert.rejects(start({}, { clusterId: 2 }), { code: "CLUSTER_MISMATCH" });
    await assert.rejects(start({ storageType: "Memory" }), { message: /engine cannot be changed/ });
    await assert.rejects(start({ raftDataPath: at("other") }), { code: "DISK_LOST" });
    assert.equal(String(await (await start()).get("a")), "1");
  });

  it("leaves nothing open when its port is taken or its client's options are wrong @slow", async () => {
    const other = await start({
      rocksDBOptions: { dbPath: at("b") },
      raftDataPath: at("b"),
      serverAddress: { port: 0 },
    });
    const port = Number(other.address?.split(":")[1]);
    await assert.rejects(start({ serverAddress: { port } }), { code: "UNAVAILABLE" });
    await assert.rejects(start({}, { client: { timeout: 5 } as never }), /use timeoutMs/);
    for (const client of [5_000, { stores: [] }])
      await assert.rejects(start({}, { client: client as never }), { code: "INVALID_CONFIG" });
    await assert.rejects(start({}, { client: { timeoutMs: -1 } }), { code: "INVALID_ARGUMENT" });
    await (await start()).put("a", "1");
  });

  it("stops when a sync fails, says so, and has every acknowledged write at the next start", async () => {
    const { state, disk } = breakableDisk();
    const first = await start({}, {}, disk);
    await first.put("a", "1");
    state.isBroken = true;
    const lost = assert.rejects(first.put("b", "2"), { code: "SHUTTING_DOWN" });
    assert.equal((await until("onFatal", () => failures.shift())).code, "DISK_FAILED");
    await until("its files are closed", () => openFiles().length === 0 || undefined);
    await first.close();
    await lost;
    assert.equal(String(await (await start()).get("a")), "1");
  });

  it("keeps raft from callers without the key, from the first start of the first node", async () => {
    const { address = "" } = await (await threeNodes())(0);
    const channel = grpcNet().connect(address);
    const asking = channel.unary(RaftMethods.Admission, {}, { timeoutMs: 30_000 }).finally(() => channel.close());
    await assert.rejects(asking, { code: "PERMISSION_DENIED" });
  });

  it("refuses a default key that others can read", async () => {
    const node = await threeNodes();
    await (await node(0)).close();
    chmodSync(at("state", "rhea", "cluster.key"), 0o644);
    await assert.rejects(node(0), { code: "INVALID_CONFIG", message: /other users have access/ });
  });

  it("has every feature from its first write, with only two of three nodes @slow", async () => {
    const node = await threeNodes();
    const nodes = await Promise.all([0, 1].map((i) => node(i)));
    await nodes[0]!.transaction(async (tx) => tx.put("a", `${(await tx.scan()).length} keys`));
    assert.equal(String(await nodes[1]!.get("a")), "0 keys");
    for (const kv of nodes)
      assert.match(await kv.metrics(), new RegExp(`^rhea_store_feature_level ${FEATURE_LEVEL}$`, "m"));
  });

  it("applies each write once while three nodes restart in turn, so that calls turn remote and local @slow", async () => {
    const node = await threeNodes();
    const nodes = await Promise.all([0, 1, 2].map((i) => node(i)));
    const taken: number[] = [];
    for (const away of [0, 1, 2]) {
      const restart = { isOver: false };
      const working = nodes
        .filter((_, i) => i !== away)
        .map(async (kv) => {
          while (!restart.isOver) taken.push((await kv.getSequence("n")).start);
        });
      await nodes[away]!.getLatestSequence("n");
      await nodes[away]!.close();
      nodes[away] = await node(away);
      taken.push((await nodes[away].getSequence("n")).start);
      restart.isOver = true;
      await Promise.all(working);
    }
    assert.deepEqual(
      taken.sort((a, b) => a - b),
      [...taken.keys()],
    );
  });

  it("goes on through the others when its own store fails, and is refused once it has lost its folders @slow", async () => {
    const node = await threeNodes();
    const { state, disk } = breakableDisk();
    const [own] = await Promise.all([node(0, disk), node(1)]);
    // Without the third node this write proves that the first participates, and that the second has met it.
    await own.put("a", "1");
    await node(2);
    state.isBroken = true;
    await own.put("a", "2");
    assert.equal((await until("onFatal", () => failures.shift())).code, "DISK_FAILED");
    assert.equal(String(await own.getAndPut("a", "3")), "2");
    assert.equal(String(await own.get("a", { readOnlySafe: false })).length, 1);
    assert.deepEqual([own.health().isReady, await own.metrics()], [false, ""]);
    assert.match(own.health().checks[0]!.detail, /^DISK_FAILED/);
    await own.close();

    for (const folder of ["db", "raft"]) rmSync(at(folder, "store-1"), { recursive: true });
    await node(0).catch((error: unknown) => failures.push(error as RheaError));
    assert.equal((await until("the refusal", () => failures.shift())).code, "STALE_IDENTITY");
  });

  it("runs handlers on every replica, whichever of them fail, and catches up after a restart @slow", async () => {
    const node = await threeNodes();
    const seen: string[] = [];
    const noting = { handlers: { note: ({ args }: { args: Buffer }) => seen.push(String(args)) } };
    const failing = { handlers: { note: () => assert.fail("broken") } };
    const [first, second, third] = await Promise.all([node(0, nodeDisk, noting), node(1, nodeDisk, failing), node(2)]);
    await third.invoke({ name: "note", key: "k", args: "1" });
    await untilTrue("the first node has run it", () => seen.length > 0);
    await first.close();
    await second.invoke({ name: "note", key: "k", args: "2" });
    await second.put("k", "v");
    await untilTrue(
      "both are counted",
      async () => (await metric(second, 'invocations_total{outcome="failed"}')) === 2,
    );
    await untilTrue(
      "both are counted",
      async () => (await metric(third, 'invocations_total{outcome="unknown"}')) === 2,
    );
    await node(0, nodeDisk, noting);
    await untilTrue("the first node has caught up", () => seen.length > 1);
    assert.deepEqual([seen, String(await third.get("k"))], [["1", "2"], "v"]);
  });

  it("lets a handler call the client, and close its own node", async () => {
    let closing: Promise<void> | undefined;
    const kv = await start(
      {},
      {
        handlers: {
          async copy({ key, args }, client) {
            await client.put(key, args);
            await client.invoke({ name: "stop", key }).catch(() => undefined);
          },
          stop: (_, client) => (closing = client.close()),
        },
      },
    );
    await kv.invoke({ name: "copy", key: "k", args: Buffer.from([0xff]) });
    await untilTrue("it closes", () => closing !== undefined);
    await closing;
    assert.deepEqual(await (await start()).get("k"), Buffer.from([0xff]));
  });

  it("refuses handlers and invocations that could never run", async () => {
    const wrong = [new Map(), [() => 1], null, () => 1, { a: 1 }, { "no name": () => 1 }];
    for (const handlers of wrong)
      await assert.rejects(start({}, { handlers } as never), { code: "INVALID_CONFIG", message: /handlers/ });
    await assert.rejects(start({}, { onInvocationsMissed: 1 } as never), /onInvocationsMissed is no function/);
    const kv = await start();
    const calls = [{ name: "" }, { key: undefined }, { args: {} }, { args: "x".repeat(65_537) }, { regionId: 2 }];
    for (const call of calls)
      await assert.rejects(kv.invoke({ name: "h", key: "k", ...call } as never), { code: "INVALID_ARGUMENT" });
  });

  it("offers its metrics and health, also without a quorum and once closed @slow", async () => {
    const node = await threeNodes();
    const kv = await node(0);
    assert.deepEqual([kv.health().isReady, kv.health().leaderlessRegions], [true, 1]);
    assert.deepEqual(
      kv.health().checks.map(({ name }) => name),
      ["serving", "admission", "faults"],
    );
    await node(1);
    await kv.put("a", "1");
    await untilTrue("it knows a leader", () => kv.health().leaderlessRegions === 0);
    assert.equal(await metric(kv, 'regions{state="live"}'), 1);
    await kv.close();
    assert.deepEqual(kv.health().checks, [{ name: "serving", isOk: false, detail: "closed" }]);
  });

  for (const onlyLeaderRead of [true, false])
    it(`reads from its own replica with readOnlySafe: false (onlyLeaderRead: ${onlyLeaderRead}) @slow`, async () => {
      const node = await threeNodes();
      const nodes = await Promise.all([0, 1, 2].map((i) => node(i, nodeDisk, { onlyLeaderRead })));
      await nodes[0]!.put("a", "1");
      const served = (kv: EmbeddedRhea) => metric(kv, 'request_seconds_count{type="read",operation="get"}');
      for (const kv of nodes) {
        await until("it has the key", () => kv.get("a", { readOnlySafe: false }));
        const before = await served(kv);
        for (let i = 0; i < 9; i++) await kv.get("a", { readOnlySafe: false });
        assert.equal(await served(kv), before + 9);
        for (let i = 0; i < 9; i++) await kv.get("a", { readOnlySafe: false, readFrom: "any" });
        assert.ok((await served(kv)) < before + 18);
      }
    });

  it("leads with avoidLeaders only while no other node can @slow", async () => {
    const node = await threeNodes();
    const splitKeys = ["f", "m"];
    const [kv] = await Promise.all([0, 1].map((i) => node(i, nodeDisk, { splitKeys, avoidLeaders: true })));
    await kv!.putAll(["a", "g", "z"].map((key) => ({ key, value: "1" })));
    const third = await node(2, nodeDisk, { splitKeys });
    await untilTrue("the third node leads all regions", async () => (await metric(third, "leaders")) === 3);
  });

  it("begins a cluster of several nodes only after initNode, which a restart does not repeat", async () => {
    const node = await threeNodes();
    const refusal = { code: "DISK_LOST", message: /call initNode\(options\) once.*volumes are mounted/ };
    initializes = false;
    await assert.rejects(node(0), refusal);
    initializes = true;
    await (await node(0)).close();
    initializes = false;
    await (await node(0)).close();
    for (const folder of ["db", "raft"]) rmSync(at(folder), { recursive: true });
    await assert.rejects(node(0), refusal);
  });

  it("refuses initNode for a node that has run, and under PD", async () => {
    await (await start()).close();
    const storeEngineOptions = { rocksDBOptions: { dbPath: at("db") }, serverAddress: { port: 1 } };
    await assert.rejects(initNode({ storeEngineOptions }), { code: "ALREADY_EXISTS" });
    const placementDriverOptions = { fake: false, initialPdServerList: `${IP}:2` };
    await assert.rejects(initNode({ storeEngineOptions, placementDriverOptions, insecure: true }), /rheactl init/);
  });

  it("refuses to start empty when nodes without PD have exchanged addresses @slow", async () => {
    const node = await threeNodes();
    const withDisk = (i: number, disk: number) =>
      node(i, nodeDisk, {}, { rocksDBOptions: { dbPath: at(`db-${disk}`) }, raftDataPath: at(`raft-${disk}`) });
    const nodes = await Promise.all([withDisk(0, 0), withDisk(1, 1)]);
    await nodes[0].put("a", "1");
    await Promise.all(nodes.map((kv) => kv.close()));
    const message = new RegExp(
      `has the data of the node at ${nodes[0].address}, but this node is at ${nodes[1].address}`,
    );
    await assert.rejects(withDisk(1, 0), { code: "INVALID_CONFIG", message });
    const [kv] = await Promise.all([withDisk(0, 0), withDisk(1, 1)]);
    assert.equal(String(await kv.get("a")), "1");

    await kv.close();
    rmSync(at("raft-0"), { recursive: true });
    await assert.rejects(withDisk(0, 0), { code: "DISK_LOST", message: /cannot resume\. .*cannot rejoin without PD/ });
  });

  it("tells the application that invocations end when its store fails", async () => {
    const { state, disk } = breakableDisk();
    const missed: unknown[] = [];
    const kv = await start({}, { onInvocationsMissed: (range, own) => missed.push(range, own.hasReplica("a")) }, disk);
    await kv.put("a", "1");
    assert.deepEqual([kv.hasReplica("a"), kv.hasReplica(Buffer.from([0xff])), missed], [true, true, []]);
    assert.throws(() => kv.hasReplica(1 as never), { code: "INVALID_ARGUMENT" });
    state.isBroken = true;
    const lost = assert.rejects(kv.put("b", "2"));
    await until("onFatal", () => failures.shift());
    assert.deepEqual(missed, [{ start: undefined, end: undefined }, false]);
    await kv.close();
    await lost;
  });

  it("serves a new and a restarted cluster before the election timeout, which it gives to raft @slow", async () => {
    const patient = { commonNodeOptions: { electionTimeoutMs: 60_000 } };
    const leaderOf = (nodes: EmbeddedRhea[]) =>
      until(
        "a node leads",
        async () => nodes[(await Promise.all(nodes.map((kv) => metric(kv, "leaders")))).indexOf(1)],
      );
    const leaveLeaderAlone = async (nodes: EmbeddedRhea[]) => {
      await nodes[0]!.put("a", "1");
      const leader = await leaderOf(nodes);
      for (const kv of nodes) if (kv !== leader) await kv.close();
      return leader;
    };
    const node = await threeNodes();
    const startAll = () => Promise.all([0, 1, 2].map((i) => node(i, nodeDisk, {}, patient)));
    await (await leaveLeaderAlone(await startAll())).close();
    const alone = await leaveLeaderAlone(await startAll());

    // A leader without a quorum steps down after an election timeout. With the default, one that lost it later does.
    const other = await threeNodes();
    const folders = { rocksDBOptions: { dbPath: at("other") }, raftDataPath: at("other") };
    const hasty = await leaveLeaderAlone(await Promise.all([0, 1, 2].map((i) => other(i, nodeDisk, {}, folders))));
    await untilTrue("it steps down", async () => (await metric(hasty, "leaders")) === 0);
    assert.equal(await metric(alone, "leaders"), 1);
  });

  it("keeps its data from two nodes that have started empty without it, however often they restarted @slow", async () => {
    const node = await threeNodes();
    const old = await Promise.all([0, 1, 2].map((i) => node(i)));
    await old[0]!.put("a", "old");
    await until("the first node has it", () => old[0]!.get("a", { readOnlySafe: false }));
    for (const kv of old) await kv.close();
    const empty = { rocksDBOptions: { dbPath: at("empty") }, raftDataPath: at("empty") };
    let pair: EmbeddedRhea[] = [];
    // Their incarnations, terms and logs overtake those that the first node knows.
    for (let round = 0; round < 2; round++) {
      for (const kv of pair) await kv.close();
      pair = await Promise.all([1, 2].map((i) => node(i, nodeDisk, {}, empty)));
      for (let i = 0; i < 20; i++) await pair[0]!.put("z", "new");
    }
    const first = await node(0);
    await untilTrue(
      "the pair stops or the node joins it",
      () => failures.length === 2 || first.health().leaderlessRegions === 0,
    );
    const rows = [];
    for await (const { key, value } of first.iterator({ readOnlySafe: false }))
      rows.push(`${String(key)}=${String(value)}`);
    assert.deepEqual(
      [rows, failures.splice(0).map(({ code }) => code)],
      [["a=old"], ["STALE_IDENTITY", "STALE_IDENTITY"]],
    );
  });
});
