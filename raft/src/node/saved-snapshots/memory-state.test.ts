import { deepEqual, equal, ok, rejects, throws } from "node:assert/strict";
import { RheaError, deferred } from "@rhea/common";
import { fileSnapshotStorage } from "../../snapshot/index.js";
import type { SnapshotOptions } from "../api.js";
import { rolesOf, TestCluster, type TestStore } from "../testing/test-store.js";

type Options = Omit<SnapshotOptions, "storage">;

/** No snapshot by itself. */
const BY_HAND: Options = { intervalMs: 0, logEntries: 0, logBytes: 0 };
const LIMITS = { maxLogEntries: 50 };

describe("raft host: state machines in memory", () => {
  let cluster: TestCluster;

  async function start(snapshots: Options, count = 3, groups = [7]): Promise<void> {
    cluster = new TestCluster();
    cluster.snapshots = snapshots;
    await cluster.start(count, groups, LIMITS);
  }

  /** What the storage of a store holds: indexes, newest first. */
  async function stored(store: TestStore): Promise<number[]> {
    const storage = fileSnapshotStorage({ disk: store.disk.clone(), directory: "state/7" });
    const { snapshots } = await storage.open({ groupId: 7, peerId: 10 + store.storeId });
    return snapshots.map(({ saved }) => saved.index);
  }

  const driven = <T>(promise: Promise<T>): Promise<T> => cluster.time.finish(promise, 20_000);

  const save = (store: TestStore): Promise<{ readonly index: number }> => driven(store.node().snapshot());

  async function restart(store: TestStore): Promise<void> {
    store.kill();
    await store.open(LIMITS);
    await driven(store.node().started());
  }

  const damage = (store: TestStore, pattern: RegExp): void => {
    for (const [path, { bytes }] of store.disk.files) if (pattern.test(path)) bytes[0] = (bytes[0] ?? 0) ^ 1;
  };

  const writeMany = async (count: number, prefix = "w"): Promise<void> => {
    for (let i = 0; i < count; i++) await cluster.write(`${prefix}${i}`);
  };

  it("saves the empty state with the first members before anything is built on them", async () => {
    await start(BY_HAND);
    await cluster.elected();
    for (const store of cluster.stores) deepEqual(await stored(store), [1], store.name);
  });

  it("has its state back after a restart: from a snapshot and the log above it", async () => {
    await start(BY_HAND);
    await writeMany(5);
    const [store] = cluster.stores as [TestStore];
    const { index } = await save(store);
    await writeMany(3, "later");
    const before = [...store.texts()];
    await restart(store);
    equal(store.machine().eventsOf("snapshot")[0], `snapshot ${index}`);
    await cluster.write("last");
    deepEqual(store.texts(), [...before, "last"]);
  });

  it("cuts the log behind snapshots of all peers", async () => {
    await start(BY_HAND);
    await writeMany(20);
    const saved = [];
    for (const store of cluster.stores) saved.push((await save(store)).index);
    await cluster.time.advance(10_000);
    for (const store of cluster.stores) ok(store.node().status().truncatedIndex >= Math.min(...saved), store.name);
  });

  it("saves by itself after so many entries, on every peer", async () => {
    await start({ ...BY_HAND, logEntries: 10 });
    await writeMany(30);
    await cluster.time.advance(5_000);
    for (const store of cluster.stores) ok(((await stored(store))[0] ?? 0) > 10, store.name);
  });

  it("saves by itself after so many bytes", async () => {
    await start({ ...BY_HAND, logBytes: 500 });
    await cluster.write("x".repeat(400));
    await cluster.time.advance(3_000);
    deepEqual(await stored(cluster.store(1)), [1]);
    await cluster.write("y".repeat(400));
    await cluster.time.advance(3_000);
    ok(((await stored(cluster.store(1)))[0] ?? 0) > 2);
  });

  it("saves by itself after the interval, and not again while nothing happens", async () => {
    await start({ ...BY_HAND, intervalMs: 10_000 });
    await writeMany(3);
    await cluster.time.advance(10_500);
    const [first] = await stored(cluster.store(2));
    ok((first ?? 0) >= 4);
    const written = cluster.store(2).disk.journal.length;
    await cluster.time.advance(60_000);
    equal(cluster.store(2).disk.journal.length, written);
  });

  it("applies nothing during a save, and goes on after one that fails", async () => {
    await start(BY_HAND, 1);
    await writeMany(1);
    const store = cluster.store(1);
    const gate = deferred();
    store.machine().duringSave = () => gate.promise;
    const saving = rejects(store.node().snapshot(), /no state/);
    await cluster.time.advance(10);
    store.node().apply({ data: Buffer.from("meanwhile") });
    await cluster.time.advance(1_000);
    deepEqual(store.texts(), ["w0"]);
    gate.reject(new RheaError("INTERNAL", "no state"));
    await driven(saving);
    await cluster.time.advance(10);
    deepEqual(store.texts(), ["w0", "meanwhile"]);
  });

  it("goes on applying during a save with appliesDuringSave", async () => {
    await start(BY_HAND, 1);
    await writeMany(3);
    const store = cluster.store(1);
    Object.assign(store.machine(), { appliesDuringSave: true });
    const gate = deferred();
    store.machine().duringSave = () => gate.promise;
    const saving = store.node().snapshot();
    await cluster.time.advance(10);
    await cluster.write("meanwhile");
    gate.resolve();
    const { index } = await driven(saving);
    ok(index < store.node().applied);
    equal(store.disk.content(`state/7/snapshot-2/texts`).toString(), JSON.stringify(["w0", "w1", "w2"]));
  });

  it("shares one save among those who ask at once, and saves again for who asks later", async () => {
    await start(BY_HAND, 1);
    await writeMany(2);
    const node = cluster.store(1).node();
    const release: (() => void)[] = [];
    Object.assign(cluster.store(1).machine(), { appliesDuringSave: true });
    cluster.store(1).machine().duringSave = () => new Promise((resolve) => release.push(resolve));
    const first = [node.snapshot(), node.snapshot()];
    await cluster.time.advance(10);
    equal(release.length, 1);
    await cluster.write("more");
    const second = node.snapshot();
    release[0]?.();
    const [a, b] = await driven(Promise.all(first));
    equal(a?.index, b?.index);
    await cluster.time.advance(10);
    release[1]?.();
    equal((await driven(second)).index, (a?.index ?? 0) + 1);
  });

  it("saves while the state machines of other groups are stuck", async () => {
    await start(BY_HAND, 1, [7, 8, 9]);
    const store = cluster.store(1);
    for (const groupId of [7, 8, 9]) await cluster.write("one", cluster.stores, groupId);
    const gate = deferred();
    for (const groupId of [7, 8]) {
      store.machine(groupId).beforeApply = () => gate.promise;
      store.node(groupId).apply({ data: Buffer.from("takes long") });
    }
    await cluster.time.advance(10);
    const stuck = [7, 8].map((groupId) => store.node(groupId).snapshot());
    await cluster.time.advance(10);
    equal((await driven(store.node(9).snapshot())).index, store.node(9).applied);
    gate.resolve();
    for (const saving of stuck) equal((await driven(saving)).index, store.node(7).applied);
  });

  it("saves two at once and no more, the others in order", async () => {
    const groups = [7, 8, 9, 10];
    await start(BY_HAND, 1, groups);
    const store = cluster.store(1);
    const saving: number[] = [];
    const release: (() => void)[] = [];
    for (const groupId of groups) {
      await cluster.write("one", cluster.stores, groupId);
      store.machine(groupId).duringSave = () => {
        saving.push(groupId);
        return new Promise((resolve) => release.push(resolve));
      };
    }
    const saves = Promise.all(groups.map((groupId) => store.node(groupId).snapshot()));
    for (const expected of [[7, 8], [7, 8, 9], groups]) {
      await cluster.time.advance(10);
      deepEqual(saving, expected);
      release.shift()?.();
    }
    for (const end of release) end();
    await driven(saves);
  });

  it("loses nothing when saving fails: the older snapshot and the log stay", async () => {
    await start(BY_HAND, 1);
    await writeMany(4);
    const store = cluster.store(1);
    store.machine().duringSave = () => Promise.reject(new Error("no memory for that"));
    await rejects(save(store), /no memory for that/);
    deepEqual(await stored(store), [1]);
    deepEqual(await store.disk.list("state/7"), ["snapshot-1"]);
    equal(store.node().status().state, "leader");
    await restart(store);
    await cluster.write("after");
    deepEqual(store.texts(), ["w0", "w1", "w2", "w3", "after"]);
  });

  it("names a full disk as that", async () => {
    await start(BY_HAND, 1);
    await writeMany(1);
    const store = cluster.store(1);
    store.disk.intercept = (call, path) => {
      if (call === "write" && path.startsWith("state")) throw Object.assign(new Error("full"), { code: "ENOSPC" });
    };
    await rejects(save(store), { code: "DISK_FULL" });
    store.disk.intercept = undefined;
    ok((await save(store)).index > 1);
  });

  it("falls back to an older snapshot when the newest is damaged, as the log still goes on from it", async () => {
    await start({ ...BY_HAND, keep: 2 });
    await writeMany(5);
    const store = cluster.store(2);
    const { index } = await save(store);
    await writeMany(5, "more");
    const newest = await save(store);
    const before = [...store.texts()];
    deepEqual(await stored(store), [newest.index, index]);
    store.kill();
    damage(store, /snapshot-3\/texts$/);
    await store.open(LIMITS);
    await cluster.time.until("loaded", () => store.machine().happened.includes(`snapshot ${index}`));
    await cluster.write("last");
    deepEqual(store.texts(), [...before, "last"]);
    ok(store.lines.some((line) => line.includes("snapshot-3/texts: checksum mismatch")));
    await save(store);
    deepEqual((await store.disk.list("state/7")).length, 2);
  });

  for (const [what, pattern] of [
    ["file", /snapshot-2\/texts$/],
    ["description", /snapshot-2\/\.manifest$/],
  ] as const) {
    it(`refuses a peer whose only snapshot has a damaged ${what}, and says what to do`, async () => {
      await start(BY_HAND);
      await writeMany(5);
      const store = cluster.store(3);
      await save(store);
      store.kill();
      damage(store, pattern);
      await store.open(LIMITS);
      const failure = store.node().started();
      await cluster.time.advance(100);
      await rejects(failure, (error: { code: string; message: string }) => {
        equal(error.code, "CORRUPTION");
        return (
          pattern.test(/state\/\S+?(?=:)/.exec(error.message)?.[0] ?? "") && error.message.includes("remove the peer")
        );
      });
      equal(store.node().status().state, "error");
      await cluster.write("the others go on", cluster.stores.slice(0, 2));
    });
  }

  /** Gives a store the log that it had earlier, and lets it start. */
  async function restartWithLogOf(store: TestStore, early: TestStore["disk"]): Promise<void> {
    store.kill();
    for (const path of store.disk.files.keys()) if (path.startsWith("log/")) store.disk.files.delete(path);
    for (const [path, { bytes }] of early.files) if (path.startsWith("log/")) store.disk.put(path, bytes);
    await store.open(LIMITS);
    await cluster.time.advance(100);
  }

  it("excludes a peer whose log forgot what its snapshot proves", async () => {
    await start(BY_HAND, 1);
    await writeMany(2);
    const store = cluster.store(1);
    const early = store.disk.clone();
    await writeMany(6, "more");
    await save(store);
    await restartWithLogOf(store, early);
    equal(store.node().status().error?.code, "CORRUPTION");
    equal(store.log.group(7)?.lifecycle.state, "condemned");
  });

  it("saves a snapshot for a peer that joins, which stores it", async () => {
    await start(BY_HAND);
    await writeMany(5);
    for (const store of cluster.stores) await save(store);
    await writeMany(5, "more");
    const joiner = await cluster.addStore(LIMITS);
    const leader = cluster.leader() as TestStore;
    await driven(leader.node().addPeer({ peerId: 14, storeId: 4, role: "learner" }));
    await cluster.time.until("caught up", () => joiner.machines.get(7)?.data.texts.length === 10);
    ok(((await stored(joiner))[0] ?? 0) >= 11);
    await cluster.time.advance(1_000);
    deepEqual(await joiner.disk.list("snapshots"), []);
    await restart(joiner);
    await cluster.write("last");
    deepEqual(joiner.texts(), leader.texts());
  });

  /** Lets a follower install the leader's snapshot, and holds its state machine before it loads that. */
  async function holdAtLoad() {
    const { leader, behind } = await leaveBehind();
    await behind.open(LIMITS);
    await driven(behind.node().started());
    const gate = deferred();
    behind.machine().beforeLoad = () => gate.promise;
    await cluster.time.until("installed", () => behind.log.group(7)?.pendingInstall !== undefined);
    return { leader, behind, gate };
  }

  /** Starts a group, kills a follower, and saves and cuts at the leader what it lacks. */
  async function leaveBehind(): Promise<{ leader: TestStore; behind: TestStore }> {
    await start(BY_HAND);
    await writeMany(3);
    const [leader, behind] = await cluster.leaderFirst();
    behind.kill();
    for (let i = 0; i < 60; i++) await cluster.write(`m${i}`, [leader]);
    await save(leader);
    await cluster.time.until("the log was cut", () => leader.node().status().truncatedIndex > 40, 60_000);
    return { leader, behind };
  }

  it("sends a member that is behind what is stored, without saving again", async () => {
    const { leader, behind } = await leaveBehind();
    leader.machine().duringSave = () => Promise.reject(new Error("it must not be saved anew"));
    await behind.open(LIMITS);
    await cluster.write("last", [leader, behind]);
    deepEqual(behind.texts(), leader.texts());
    deepEqual(
      leader.lines.filter((line) => line.includes("snapshot")),
      [],
    );
  });

  it("keeps a snapshot that is being sent, though a newer one is there", async () => {
    const { leader, behind } = await leaveBehind();
    const [name] = (await leader.disk.list("state/7")) as [string];
    const gate = deferred();
    leader.disk.intercept = (call, path) =>
      call === "read" && path === `state/7/${name}/texts` ? gate.promise : undefined;
    await behind.open(LIMITS);
    await cluster.time.until("sending", () => leader.host.stats().sendingSnapshots === 1);
    await cluster.write("more", [leader]);
    await save(leader);
    equal((await leader.disk.list("state/7")).length, 2);
    gate.resolve();
    await cluster.write("last", [leader, behind]);
    await cluster.time.advance(1_000);
    equal((await leader.disk.list("state/7")).length, 1);
    deepEqual(behind.texts(), leader.texts());
  });

  it("loads the leader's snapshot again after a kill in the middle, and it is its own from then on", async () => {
    const { leader, behind } = await holdAtLoad();
    await cluster.time.advance(50);
    await restart(behind);
    await cluster.write("last");
    deepEqual(behind.texts(), leader.texts());
    ok(((await stored(behind))[0] ?? 0) > 40);
    await cluster.time.advance(1_000);
    deepEqual(await behind.disk.list("snapshots"), []);
  });

  it("starts from its own snapshot when a crash left that, but not the record that the leader's older one was loaded", async () => {
    const { leader, behind, gate } = await holdAtLoad();
    const installed = behind.log.group(7)?.pendingInstall?.index ?? 0;
    await cluster.write("above it", [leader]);
    await cluster.time.until("the entry is there", () => behind.node().status().committed > installed);
    await cluster.time.advance(50);
    behind.disk.intercept = (call, path) =>
      call === "write" && path.endsWith(".wal") ? new Promise(() => undefined) : undefined;
    gate.resolve();
    await cluster.time.until("applied", () => behind.node().applied > installed);
    ok((await save(behind)).index > installed);
    await restart(behind);
    await cluster.write("last");
    deepEqual(behind.texts(), leader.texts());
    await cluster.time.advance(1_000);
    equal(behind.log.group(7)?.pendingInstall, undefined);
    deepEqual(await behind.disk.list("snapshots"), []);
  });

  it("excludes a peer whose log forgot what came after the leader's snapshot, and that this was loaded", async () => {
    const { leader, behind, gate } = await holdAtLoad();
    await cluster.time.advance(50);
    const early = behind.disk.clone();
    gate.resolve();
    await cluster.write("more", [leader, behind]);
    await save(behind);
    await restartWithLogOf(behind, early);
    equal(behind.node().status().error?.code, "CORRUPTION");
    equal(behind.log.group(7)?.lifecycle.state, "condemned");
  });

  it("saves what it has while the leader's snapshot waits to be loaded", async () => {
    await start(BY_HAND);
    await writeMany(3);
    const [leader, slow] = await cluster.leaderFirst();
    const { applied } = slow.node();
    const release = slow.machine().holdApplying();
    await cluster.write("takes long", [leader]);
    await cluster.time.until("the entry is there", () => slow.node().status().committed > applied);
    cluster.net.isolate(slow.name, cluster.names);
    for (let i = 0; i < 300; i++) leader.node().apply({ data: Buffer.from(`m${i}`) });
    await cluster.write("last of many", [leader]);
    await save(leader);
    const isCut = (): boolean => leader.node().status().truncatedIndex > applied + 1;
    await cluster.time.until("the log was cut", isCut, 60_000);
    const saving = slow.node().snapshot();
    await cluster.time.advance(10);
    cluster.net.heal();
    await cluster.time.until("installed", () => slow.log.group(7)?.pendingInstall !== undefined);
    await cluster.time.advance(50);
    release();
    ok((await driven(saving)).index > applied);
    await cluster.write("after", [slow]);
    deepEqual(slow.texts(), leader.texts());
    deepEqual(slow.fatal, []);
  });

  it("has the first members of its first start, whatever it is told later", async () => {
    await start(BY_HAND, 1);
    await cluster.write("one");
    const store = cluster.store(1);
    const data = store.data.get(7);
    ok(data !== undefined);
    store.data.set(7, {
      ...data,
      confState: { ...data.confState, voters: [11, 99] },
      peers: [...data.peers, { peerId: 99, storeId: 9, role: "voter" }],
    });
    await restart(store);
    await cluster.write("two");
    equal(rolesOf(store.node().listPeers()), "11");
  });

  it("is not for state machines that have a storage of their own, or apply unstable entries", async () => {
    await start(BY_HAND, 1);
    const storage = fileSnapshotStorage({ disk: cluster.store(1).disk, directory: "state/8" });
    const confState = { voters: [11], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    const stateMachine = {
      onApply: () => undefined,
      onSnapshotSave: () => Promise.reject(new Error("unused")),
      onSnapshotLoad: () => Promise.resolve(),
    };
    const options = { groupId: 8, peerId: 11, confState, peers: [], snapshots: { storage } };
    for (const [unfit, message] of [
      [{ durableIndex: () => 0 }, /leave out durableIndex/],
      [{ appliesUnstable: true }, /leave out appliesUnstable/],
    ] as const) {
      const group = { ...options, stateMachine: { ...stateMachine, ...unfit } };
      throws(() => cluster.store(1).host.createGroup(group), { code: "INVALID_ARGUMENT", message });
    }
    equal(cluster.store(1).log.group(8), undefined);
  });
});
