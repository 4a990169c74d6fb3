import assert from "node:assert/strict";
import { chmodSync, readdirSync, readlinkSync, rmSync, statSync, symlinkSync } from "node:fs";
import { connect } from "@rhea/client/env-node";
import { silentLogger, type Disk, type RheaError } from "@rhea/common";
import { lockDirectory, nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { RaftMethods } from "@rhea/proto";
import { folderPerTest, freePort, polling } from "@rhea/testkit";
import type { EmbedOptions, StoreOptions } from "../options.js";
import { embedOn, type EmbeddedRhea } from "./embed.js";

/** A loopback address of this process's own: nobody takes a port there while its node is away. */
const IP = `127.1.${(process.pid >> 8) & 255}.${process.pid & 255}`;
const until = polling(nodeScheduler, 30_000);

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

  beforeEach(() => (process.env = { ...env, XDG_STATE_HOME: at("state") }));
  afterEach(async () => {
    process.env = env;
    for (const node of running.splice(0)) await node.close();
    assert.deepEqual([failures.splice(0), openFiles()], [[], []]);
  });
  const at = folderPerTest();

  const openFiles = () =>
    readdirSync("/proc/self/fd")
      .filter((fd) => statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false }) !== undefined)
      .map((fd) => readlinkSync(`/proc/self/fd/${fd}`))
      .filter((path) => path.startsWith(at()));

  async function start(store: Partial<StoreOptions> = {}, more: Partial<EmbedOptions> = {}, disk = nodeDisk) {
    const node = await embedOn(disk, {
      storeEngineOptions: { rocksDBOptions: { dbPath: at("db") }, raftDataPath: at("raft"), ...store },
      logger: silentLogger,
      failoverRetries: 5,
      onFatal: (error) => failures.push(error),
      ...more,
    });
    running.push(node);
    return node;
  }

  /** Returns how to start node 0, 1 or 2. They share their folders, as in the guide. */
  async function threeNodes() {
    const free = new Set<number>();
    while (free.size < 3) free.add(await freePort());
    const ports = [...free].sort();
    const initialServerList = ports.map((port) => `${IP}:${port}`).join();
    return (i: number, disk = nodeDisk) =>
      start({ serverAddress: { ip: IP, port: ports[i]! } }, { initialServerList }, disk);
  }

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
    await own.close();

    for (const folder of ["db", "raft"]) rmSync(at(folder, "store-1"), { recursive: true });
    await node(0).catch((error: unknown) => failures.push(error as RheaError));
    assert.equal((await until("the refusal", () => failures.shift())).code, "STALE_IDENTITY");
  });
});
