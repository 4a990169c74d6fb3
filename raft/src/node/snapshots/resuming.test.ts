import { deepEqual, equal, ok } from "node:assert/strict";
import { RaftMethods, type SnapshotChunkInit, type SnapshotReplyInit } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import type { HostLimits } from "../api.js";
import { follow, TestCluster, voter, type TestStore } from "../testing/test-store.js";

const [KIB, MIB] = [2 ** 10, 2 ** 20];
const FILE_BYTES = 512 * KIB;
const { Snapshot } = RaftMethods;
const NOISE = createRandom(1).bytes(65_521);

/** A leader whose snapshots are large, and a fourth store that is to get one. */
class Scene {
  readonly cluster = new TestCluster();
  leader!: TestStore;
  to!: TestStore;
  limits: Partial<HostLimits> = {};
  size = 0;
  saves = 0;
  /** The numbers of the saves that were loaded, each with all its bytes right. */
  readonly loaded: number[] = [];
  connections = 0;
  sentBytes = 0;
  arrivedBytes = 0;
  /** May change or lose what arrives, as the network or an older build would. */
  onChunk = (chunk: SnapshotChunkInit): SnapshotChunkInit | undefined => chunk;
  onReply = (reply: SnapshotReplyInit): SnapshotReplyInit | undefined => reply;

  async start(size: number, limits: Partial<HostLimits> = {}): Promise<void> {
    const { cluster } = this;
    [this.size, this.limits] = [size, limits];
    await cluster.start(3, [7], limits);
    await cluster.write("one");
    this.leader = await cluster.elected();
    this.to = await cluster.addStore(limits);
    for (const store of cluster.stores.slice(0, 3)) this.#saveLarge(store);
    cluster.net.sim.tap = (_from, _to, path, message, isAnswer) => {
      if (path !== Snapshot.path || isAnswer) return;
      const { header, data } = message as SnapshotChunkInit;
      if (header !== undefined) this.connections++;
      this.sentBytes += data?.length ?? 0;
    };
    cluster.net.sim.intercept = (path, _from, to, bytes) => {
      if (path !== Snapshot.path) return bytes;
      if (to !== this.to.name) {
        const reply = this.onReply(Snapshot.decodeResponse(bytes));
        return reply && Snapshot.encodeResponse(reply);
      }
      this.#checkLoads();
      const chunk = this.onChunk(Snapshot.decodeRequest(bytes));
      this.arrivedBytes += chunk?.data?.length ?? 0;
      return chunk && Snapshot.encodeRequest(chunk);
    };
  }

  async addLearner(): Promise<void> {
    await this.cluster.succeed(this.leader.node().addLearners([{ ...voter(4), role: "learner" }]));
  }

  /** Breaks all connections of the new store, and loses the message at hand. */
  reset(): SnapshotChunkInit | undefined {
    this.cluster.net.sim.reset(this.to.name);
    return undefined;
  }

  breakEvery(bytes: number, times = Infinity): void {
    let carried = 0;
    this.onChunk = (chunk) => {
      carried = (chunk.header === null ? carried : 0) + (chunk.data?.length ?? 0);
      return carried > bytes && times-- > 0 ? this.reset() : chunk;
    };
  }

  /** Lets half of the snapshot arrive, and then nothing. */
  async cutOffHalfway(): Promise<void> {
    this.onChunk = (chunk) => {
      if (this.arrivedBytes < this.size / 2) return chunk;
      this.cluster.net.isolate(this.to.name, this.cluster.names);
      this.onChunk = (later) => later;
      return this.reset();
    };
    await this.addLearner();
    await this.cluster.time.until("half has come", () => this.arrivedBytes >= this.size / 2);
    await this.cluster.time.advance(100);
  }

  async untilCaughtUp(): Promise<void> {
    const { cluster, to } = this;
    await cluster.time.until("it has caught up", () => cluster.leader()?.progressOf(to)?.isCaughtUp === true, 300_000);
    await cluster.write("last");
    deepEqual(to.texts(), this.leader.texts());
    await cluster.time.advance(100);
    for (const store of [this.leader, to]) deepEqual(await store.disk.list("snapshots"), [], store.name);
  }

  /** Many small files: the disk of tests copies a file with every write. */
  #contents(save: number): [name: string, content: Buffer][] {
    return Array.from({ length: Math.ceil(this.size / FILE_BYTES) }, (_, i) => {
      const content = Buffer.alloc(Math.min(this.size, FILE_BYTES), NOISE.subarray(100 * save + i));
      content.writeUInt32BE(save);
      return [`part${i}`, content];
    });
  }

  #saveLarge(store: TestStore): void {
    const machine = store.machine();
    const save = machine.onSnapshotSave.bind(machine);
    machine.onSnapshotSave = async (directory, writer) => {
      const number = ++this.saves;
      const saved = await save(directory, writer);
      const contents = this.#contents(number);
      for (const [name, content] of contents) await writer.write(name, content);
      await writer.write("empty", Buffer.alloc(0));
      return { ...saved, names: contents.map(([name]) => name).toSpliced(1, 0, "empty", ...saved.names) };
    };
  }

  readonly #checked = new WeakSet<object>();

  #checkLoads(): void {
    const machine = this.to.machines.get(7);
    if (machine === undefined || this.#checked.has(machine)) return;
    this.#checked.add(machine);
    const load = machine.onSnapshotLoad.bind(machine);
    machine.onSnapshotLoad = async (files, saved) => {
      const number = (await files.read("part0")).readUInt32BE();
      for (const [name, content] of this.#contents(number)) ok((await files.read(name)).equals(content), name);
      this.loaded.push(number);
      await load(files, saved);
    };
  }
}

describe("raft host: a snapshot over connections that break", () => {
  let scene: Scene;

  beforeEach(() => {
    scene = new Scene();
  });

  afterEach(() => scene.cluster.assertNoFatal());

  for (const lifeBytes of [3 * MIB, 600 * KIB, 130 * KIB]) {
    it(`is saved once and sent at most 1.2 times if each connection carries ${lifeBytes / KIB} KiB @slow`, async () => {
      await scene.start(12 * MIB);
      scene.breakEvery(lifeBytes);
      await scene.addLearner();
      await scene.untilCaughtUp();
      deepEqual([scene.saves, scene.loaded], [1, [1]]);
      ok(scene.connections >= scene.size / lifeBytes, `${scene.connections} connections`);
      ok(scene.sentBytes <= 1.2 * scene.size, `${scene.sentBytes / scene.size} times`);
    }).timeout(60_000);
  }

  it("goes on when a connection falls silent and the receiver takes it for open @slow", async () => {
    await scene.start(8 * MIB);
    scene.onChunk = (chunk) => (scene.connections === 1 && scene.arrivedBytes >= 4 * MIB ? undefined : chunk);
    const net = scene.cluster.net.of(scene.leader.name);
    const connect = net.connect.bind(net);
    net.connect = (address) => {
      const channel = connect(address);
      const stream = channel.stream.bind(channel);
      channel.close = () => undefined;
      channel.stream = (method) => Object.assign(stream(method), { close: () => undefined });
      return channel;
    };
    await scene.addLearner();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.connections], [1, 2]);
    ok(scene.sentBytes <= 1.2 * scene.size, `${scene.sentBytes / scene.size} times`);
  });

  it("takes bytes that come twice, as the sender has heard no answer before the break", async () => {
    await scene.start(2 * MIB);
    scene.onReply = (reply) => (scene.connections === 1 ? undefined : reply);
    scene.breakEvery(300 * KIB, 1);
    await scene.addLearner();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded, scene.connections], [1, [1], 2]);
  });

  it("sends nothing again if only the last answer is lost, with the peer's acknowledgement", async () => {
    await scene.start(2 * MIB);
    const { cluster, to } = scene;
    scene.onChunk = (chunk) => {
      if (chunk.end === true) cluster.net.sim.block(to.name, scene.leader.name);
      return chunk;
    };
    await scene.addLearner();
    await cluster.time.until("it is loaded", () => scene.loaded.length > 0);
    const { sentBytes } = scene;
    cluster.net.heal();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded, scene.sentBytes], [1, [1], sentBytes]);
  });

  it("keeps the log for a peer that gets a snapshot while far more is written than the log's limits @slow", async () => {
    await scene.start(4 * MIB, { maxLogEntries: 20, maxLogBytes: 64 * KIB, maxSnapshotBytesPerSecond: MIB / 2 });
    const { cluster, leader, to } = scene;
    scene.breakEvery(500 * KIB);
    await scene.addLearner();
    // The log after the snapshot takes its time too.
    let release = (): void => undefined;
    for (let i = 0; scene.loaded.length === 0 || i % 100 !== 0; i++) {
      ok(i < 2_000, "it is not loaded");
      if (scene.loaded.length > 0 && to.disk.intercept === undefined) release = to.holdSyncs("log");
      leader.propose(`w${i}`.padEnd(1_000));
      await cluster.time.advance(20);
    }
    await cluster.time.advance(2_000);
    ok(leader.node().applied > 400);
    release();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded], [1, [1]]);
    await cluster.time.advance(2_000);
    equal(leader.node().status().truncatedIndex, leader.node().applied, "then the log is cut");
    equal(leader.progressOf(to)?.snapshotBytes, 0);
  });

  it("waits for a new voter as long as its snapshot moves @slow", async () => {
    await scene.start(2 * MIB, { maxSnapshotBytesPerSecond: 64 * KIB });
    const { cluster, leader } = scene;
    const adding = follow(leader.node().addPeer(voter(4), { catchUpTimeoutMs: 1_000 }));
    await cluster.time.advance(20_000);
    ok((leader.progressOf(scene.to)?.snapshotBytes ?? 0) >= MIB);
    await cluster.time.until("it has ended", () => adding.done || adding.error !== undefined, 60_000);
    equal(adding.error, undefined);
  });

  it("starts over under another leader, whose snapshot takes the place of what has come", async () => {
    await scene.start(2 * MIB);
    const { cluster, leader, to } = scene;
    await scene.cutOffHalfway();
    equal((await to.disk.list("snapshots")).length, 1);
    await cluster.moveLeaders([7], cluster.others(leader)[0] as TestStore);
    cluster.net.heal();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded], [2, [2]]);
  });

  it("refuses the whole if bytes from before a break were changed so that their own checksum holds", async () => {
    await scene.start(2 * MIB);
    let first: SnapshotChunkInit | undefined;
    scene.onChunk = (chunk) => {
      if (scene.connections > 1 || chunk.header !== null) return chunk;
      if (scene.arrivedBytes >= 512 * KIB) return scene.reset();
      first ??= chunk;
      return { ...first, offset: chunk.offset ?? 0 };
    };
    await scene.addLearner();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded], [2, [2]]);
    ok(scene.to.lines.some((line) => line.includes("incomplete or damaged")));
  });

  it("computes one checksum if both ends know the total CRC", async () => {
    await scene.start(2 * MIB);
    const chunks: SnapshotChunkInit[] = [];
    scene.onChunk = (chunk) => {
      chunks.push(chunk);
      return chunk;
    };
    await scene.addLearner();
    await scene.untilCaughtUp();
    deepEqual([scene.loaded, chunks.at(-2)?.dataCrc, chunks.at(-1)?.totalHash?.length], [[1], 0, 0]);
  });

  it("removes what both ends hold when nothing has moved for long, and lets the log go @slow", async () => {
    await scene.start(2 * MIB, { maxLogEntries: 5 });
    const { cluster, leader, to } = scene;
    const { openFiles } = to.disk;
    await scene.cutOffHalfway();
    const held = async () => [(await leader.disk.list("snapshots")).length, (await to.disk.list("snapshots")).length];
    await cluster.write("meanwhile", [leader]);
    await cluster.time.advance(3_000);
    deepEqual(await held(), [1, 1]);
    await cluster.time.advance(60_000);
    deepEqual(await held(), [0, 0]);
    deepEqual([leader.host.stats().sendingSnapshots, to.disk.openFiles], [0, openFiles]);
    equal(leader.node().status().truncatedIndex, leader.node().applied);
  });

  it("keeps a bounded number of snapshots whose senders do not come back", async () => {
    await scene.start(8, { maxSnapshots: 2 });
    const { cluster, leader, to } = scene;
    let first: SnapshotChunkInit = {};
    scene.onChunk = (chunk) => (first = chunk.header === null ? first : chunk);
    await scene.addLearner();
    await cluster.time.until("a transfer has begun", () => first.header !== undefined);
    scene.onChunk = (chunk) => chunk;
    await cluster.time.advance(1_000);
    for (let groupId = 20; groupId < 30; groupId++) {
      to.addGroup(groupId, 14, []);
      const stream = cluster.net.of(leader.name).connect(to.name).stream(Snapshot);
      stream.listen({ onMessage: () => stream.close(), onClose: () => undefined });
      stream.send({ ...first, header: { ...first.header, groupId } });
      await cluster.time.advance(50);
    }
    equal((await to.disk.list("snapshots")).length, 4);
  });

  it("sends the same snapshot from its start to a receiver that has restarted", async () => {
    await scene.start(2 * MIB);
    await scene.cutOffHalfway();
    scene.to.kill();
    await scene.to.open();
    scene.cluster.net.heal();
    await scene.untilCaughtUp();
    deepEqual([scene.saves, scene.loaded], [1, [1]]);
  });
});
