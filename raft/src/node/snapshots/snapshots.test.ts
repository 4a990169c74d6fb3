import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { deferred, type DiskFile } from "@rhea/common";
import { RaftMethods } from "@rhea/proto";
import type { NodeHandle } from "../node-handle.js";
import { learner, TestCluster, voter, type TestStore } from "../testing/test-store.js";

const LIMITS = { maxLogEntries: 50 };

describe("raft host: snapshots and truncation", () => {
  let cluster: TestCluster;

  /** Kills a follower, writes until the leader has cut its log, and returns both. */
  async function leaveBehind(): Promise<{ leader: TestStore; behind: TestStore }> {
    await cluster.write("one");
    const [leader, behind] = await cluster.leaderFirst();
    behind.kill();
    for (let i = 0; i < 60; i++) await cluster.write(`w${i}`, [leader]);
    await cluster.time.until("the log was cut", () => leader.node().status().truncatedIndex > 40, 60_000);
    return { leader, behind };
  }

  const hasLoaded = (store: TestStore): boolean => store.machine().eventsOf("snapshot").length > 0;

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3, [7], LIMITS);
  });

  afterEach(() => cluster.assertNoFatal());

  it("cuts the logs of all peers once everybody has the entries", async () => {
    for (let i = 0; i < 20; i++) await cluster.write(`w${i}`);
    await cluster.time.advance(5_000);
    for (const store of cluster.stores) {
      const { truncatedIndex, applied } = store.node().status();
      equal(truncatedIndex, applied, store.name);
    }
  });

  it("sends in-memory state only after an asynchronous batch has ended, so no entry is applied twice", async () => {
    const { leader, behind } = await leaveBehind();
    const machine = leader.machine();
    Object.assign(machine, { durableIndex: undefined });
    const [apply, gate] = [machine.onApply.bind(machine), deferred()];
    machine.onApply = async (entries) => {
      await apply(entries);
      await gate.promise;
    };
    await cluster.write("in the batch", [leader]);
    await behind.open(LIMITS);
    await cluster.time.advance(3_000);
    gate.resolve();
    await cluster.write("last");
    ok(hasLoaded(behind));
    deepEqual(behind.texts(), leader.texts());
  });

  it("keeps what a live follower lacks, up to the limit", async () => {
    await cluster.write("one");
    const [leader, slow] = await cluster.leaderFirst();
    const { applied } = leader.node();
    cluster.net.sim.intercept = (path, _from, to, bytes) => {
      if (path !== RaftMethods.Messages.path || to !== slow.name) return bytes;
      const batch = RaftMethods.Messages.decodeRequest(bytes);
      return RaftMethods.Messages.encodeRequest({ ...batch, messages: [] });
    };
    for (let i = 0; i < 40; i++) await cluster.write(`w${i}`, [leader]);
    await cluster.time.advance(3_000);
    ok(leader.node().status().truncatedIndex <= applied);
    for (let i = 40; i < 80; i++) await cluster.write(`w${i}`, [leader]);
    await cluster.time.advance(3_000);
    ok(leader.node().status().truncatedIndex > applied);
  });

  it("keeps a membership change that was applied before an entry that takes long: an election looks for it", async () => {
    await cluster.write("one");
    const [leader, slow] = await cluster.leaderFirst();
    const gate = deferred();
    slow.machine().beforeApply = (entries) =>
      entries.some(({ data }) => Buffer.from(data).toString() === "takes long") ? gate.promise : undefined;
    cluster.net.isolate(slow.name, cluster.names);
    for (let i = 0; i < 5; i++) await cluster.write(`w${i}`, [leader]);
    await cluster.succeed(leader.node().addLearners([learner(9)]));
    const { applied } = leader.node();
    await cluster.write("takes long", [leader]);
    cluster.net.heal();
    await cluster.time.until("the change is applied", () => slow.node().applied === applied);
    const isCut = (): boolean => leader.node().status().truncatedIndex > applied;
    await cluster.time.until("the leader's log was cut", isCut, 60_000);
    await cluster.time.advance(3_000);
    cluster.net.isolate(slow.name, cluster.names);
    await cluster.time.advance(5_000);
    deepEqual(slow.fatal, []);
    cluster.net.heal();
    gate.resolve();
    await cluster.write("after");
    deepEqual(slow.texts(), leader.texts());
  });

  it("brings a peer that was away for long back by a snapshot", async () => {
    const { leader, behind } = await leaveBehind();
    await behind.open(LIMITS);
    await cluster.time.until("caught up", () => behind.texts().length === leader.texts().length);
    ok(hasLoaded(behind));
    await cluster.write("after");
    deepEqual(behind.texts(), leader.texts());
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
    deepEqual(await leader.disk.list("snapshots"), []);
    equal(leader.host.stats().sendingSnapshots, 0);
    equal(behind.host.stats().receivingSnapshots, 0);
  });

  it("installs again after a kill between the install record and the end of loading", async () => {
    const { leader, behind } = await leaveBehind();
    await behind.open(LIMITS);
    behind.machine().beforeLoad = () => new Promise(() => undefined);
    await cluster.time.until("the install is recorded", () => behind.log.group(7)?.pendingInstall !== undefined);
    await cluster.time.advance(50);
    behind.kill();
    const before = behind.data.get(7)?.applied ?? 0;
    cluster.net.isolate(behind.name, cluster.names);
    await behind.open(LIMITS);
    await cluster.time.until("loaded", () => hasLoaded(behind));
    ok((behind.data.get(7)?.applied ?? 0) > before);
    cluster.net.heal();
    await cluster.write("after");
    deepEqual(behind.texts(), leader.texts());
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
    equal(behind.log.group(7)?.pendingInstall, undefined);
  });

  it("does not go back to a snapshot that was loaded before a kill: what came after it may not fit under it", async () => {
    const { leader, behind } = await leaveBehind();
    await behind.open(LIMITS);
    behind.machine().beforeLoad = async () => {
      behind.disk.intercept = (call, path) =>
        call === "write" && path.startsWith("log") ? new Promise(() => undefined) : undefined;
    };
    await cluster.time.until("loaded", () => hasLoaded(behind));
    behind.kill();
    cluster.net.isolate(behind.name, cluster.names);
    await behind.open(LIMITS);
    await cluster.time.until("the install has ended", () => behind.log.group(7)?.pendingInstall === undefined);
    equal(hasLoaded(behind), false);
    cluster.net.heal();
    await cluster.write("after");
    deepEqual(behind.texts(), leader.texts());
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
  });

  it("keeps the snapshot's members when older changes are still being applied, and changes none before it has them", async () => {
    await cluster.write("one");
    const [leader, slow] = await cluster.leaderFirst();
    for (let i = 0; i < 2; i++) await cluster.addStore(LIMITS);
    const release = slow.machine().holdApplying();
    await cluster.write("blocks", [leader]);
    for (const storeId of [4, 5]) await cluster.succeed(leader.node().addLearners([learner(storeId)]));
    const { committed } = leader.node().status();
    await cluster.time.until("the changes are committed there", () => slow.node().status().committed >= committed);
    cluster.net.isolate(slow.name, cluster.names);
    await cluster.succeed(leader.node().changePeers([1, 2, 3, 4, 5].map((storeId) => voter(storeId))));
    for (let i = 0; i < 300; i++) leader.node().apply({ data: Buffer.from(`w${i}`) });
    await cluster.time.until("cut", () => leader.node().status().truncatedIndex > committed + 10, 60_000);
    cluster.net.heal();
    await cluster.time.until("the install is recorded", () => slow.log.group(7)?.pendingInstall !== undefined);
    await cluster.time.advance(50);
    await cluster.succeed(leader.node().transferLeadershipTo(10 + slow.storeId));
    equal((await cluster.errorOf(slow.node().removePeer(14)))?.code, "CONF_CHANGE_BUSY");
    release();
    await cluster.write("after", [slow, leader]);
    deepEqual(slow.texts(), leader.texts());
    const inCore = ({ host }: TestStore) => (host.group(7) as NodeHandle).group.core?.status().confState;
    deepEqual(inCore(leader)?.voters, [11, 12, 13, 14, 15]);
    deepEqual(inCore(slow), inCore(leader));
    deepEqual(slow.node().status().confState, inCore(leader));
    await cluster.succeed(slow.node().removePeer(14));
    deepEqual(inCore(slow)?.voters, [11, 12, 13, 15]);
  });

  it("acknowledges a snapshot only once its install record is durable", async () => {
    const { leader, behind } = await leaveBehind();
    await behind.open(LIMITS);
    const gate = deferred();
    const isWritten = (): boolean => behind.log.group(7)?.pendingInstall !== undefined;
    behind.disk.intercept = (call, path) =>
      call === "datasync" && path.startsWith("log") && isWritten() ? gate.promise : undefined;
    await cluster.time.until("the install is written", isWritten);
    await cluster.time.advance(1_000);
    const progress = () => leader.progressOf(behind);
    equal(progress()?.state, "snapshot");
    ok((progress()?.match ?? 0) < 40);
    ok(!hasLoaded(behind));
    gate.resolve();
    await cluster.time.until("caught up", () => progress()?.state === "replicate");
  });

  it("sends again when a chunk was damaged on its way", async () => {
    const { leader, behind } = await leaveBehind();
    let damaged = 0;
    cluster.net.sim.intercept = (path, _from, to, bytes) => {
      if (path !== RaftMethods.Snapshot.path || to !== behind.name || damaged > 0) return bytes;
      const chunk = RaftMethods.Snapshot.decodeRequest(bytes);
      if (chunk.data.length === 0) return bytes;
      damaged++;
      const data = Buffer.from(chunk.data);
      data.writeUInt8(data.readUInt8(0) ^ 1, 0);
      return RaftMethods.Snapshot.encodeRequest({ ...chunk, data });
    };
    await behind.open(LIMITS);
    await cluster.time.until("caught up", () => behind.texts().length === leader.texts().length);
    equal(damaged, 1);
    ok(
      behind.lines.some((line) => line.includes("CORRUPTION")),
      behind.lines.join("\n"),
    );
  });

  it("sends again when the transfer broke", async () => {
    const { leader, behind } = await leaveBehind();
    let cuts = 0;
    cluster.net.sim.intercept = (path, from, to, bytes) => {
      if (path !== RaftMethods.Snapshot.path || to !== behind.name || cuts > 0) return bytes;
      cuts++;
      cluster.net.cut(from, to);
      return undefined;
    };
    await behind.open(LIMITS);
    await cluster.time.until("the transfer began", () => cuts > 0);
    await cluster.time.advance(500);
    cluster.net.heal();
    await cluster.time.until("caught up", () => behind.texts().length === leader.texts().length);
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
  });

  it("leaves no file open when one of a snapshot's files cannot be opened, on either side", async () => {
    const { leader, behind } = await leaveBehind();
    const machine = leader.machine();
    const save = machine.onSnapshotSave.bind(machine);
    machine.onSnapshotSave = async (directory, writer) => {
      const saved = await save(directory, writer);
      await (await leader.disk.open(`${directory}/second`, { create: true })).close();
      return { ...saved, names: [...saved.names, "second"] };
    };
    const refused: string[] = [];
    const opened: DiskFile[] = [];
    const refuseOnce = ({ name, disk }: TestStore, isRefused: (create: boolean) => boolean): void => {
      const open = disk.open.bind(disk);
      disk.open = async (path, options) => {
        if (path.endsWith("/second") && isRefused(options.create) && !refused.includes(name)) {
          refused.push(name);
          throw new Error("EMFILE");
        }
        const file = await open(path, options);
        if (path.startsWith("snapshots/")) opened.push(file);
        return file;
      };
    };
    refuseOnce(leader, (create) => !create);
    refuseOnce(behind, (create) => create);
    await behind.open(LIMITS);
    await cluster.time.until("caught up", () => behind.texts().length === 61, 60_000);
    await cluster.time.advance(100);
    deepEqual(refused, [leader.name, behind.name]);
    for (const file of opened) await rejects(file.read(0, 1), /EBADF/);
  });

  it("removes what transfers of an earlier process left, and nothing else", async () => {
    const store = cluster.store(1);
    store.kill();
    const names = ["receive-1-9", "receive-2-1", "send-1-3"];
    for (const name of [...names, "other"]) store.disk.put(`snapshots/${name}/files/texts`, Buffer.from("x"));
    await store.open(LIMITS);
    await cluster.time.advance(10);
    deepEqual(await store.disk.list("snapshots"), ["other", "receive-2-1"]);
  });
});
