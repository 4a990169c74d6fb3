import { deepEqual, equal, match, ok, rejects, throws } from "node:assert/strict";
import { deferred } from "@rhea/common";
import { RaftMethods } from "@rhea/proto";
import type { ReplicatorChange } from "./api.js";
import { follow, TestCluster, type TestStore } from "./testing/test-store.js";

const SHORT_LOG = { maxLogEntries: 20 };

describe("raft node: what its user sees", () => {
  let cluster: TestCluster;
  const events = (changes: readonly ReplicatorChange[]): string[] =>
    changes.map(({ peer, state }) => `${peer.peerId} ${state}`);

  /**
   * Starts a group, kills a follower, and writes 30 texts until the leader's log is cut: the follower needs a snapshot.
   */
  async function leaveBehind(limits = SHORT_LOG, padding = ""): Promise<{ leader: TestStore; behind: TestStore }> {
    await cluster.start(3, [7], limits);
    const [leader, behind] = await cluster.leaderFirst();
    behind.kill();
    for (let i = 0; i < 30; i++) await cluster.write(`w${i}${padding}`, [leader]);
    await cluster.time.until("the log was cut", () => leader.node().status().truncatedIndex > 15, 60_000);
    return { leader, behind };
  }

  beforeEach(() => {
    cluster = new TestCluster();
  });

  it("tells proposers of the commit before the entry is applied, on the proposer only", async () => {
    await cluster.start(3);
    await cluster.write("zero");
    const leader = await cluster.elected();
    const happened: string[] = [];
    leader.machine().beforeApply = (entries) => {
      for (const { data } of entries) if (data.length > 0) happened.push(`apply ${Buffer.from(data).toString()}`);
      return undefined;
    };
    const onCommitted = (index: number, term: number): void => {
      happened.push(`committed ${index} in term ${term}`);
    };
    const { applied, term } = leader.node();
    leader.node().apply({ data: Buffer.from("a"), onCommitted });
    await cluster.write("b");
    const [first, ...rest] = happened;
    equal(first, `committed ${applied + 1} in term ${term}`);
    deepEqual(rest, ["apply a", "apply b"]);
  });

  it("goes on when what a proposer does on commit throws, and says so", async () => {
    await cluster.start(1);
    const leader = await cluster.elected();
    const onCommitted = (): void => {
      throw new Error("not my day");
    };
    leader.node().apply({ data: Buffer.from("a"), onCommitted });
    await cluster.write("b");
    deepEqual(leader.texts(), ["a", "b"]);
    ok(leader.lines.some((line) => line.includes("not my day")));
  });

  it("lets proposals wait for capacity, in order, until their deadline", async () => {
    await cluster.start(3, [7], { maxPendingProposals: 2 });
    const leader = await cluster.elected();
    await cluster.write("first");
    for (const store of cluster.others(leader)) cluster.net.isolate(store.name, cluster.names);
    const node = leader.node();
    const propose = (text: string, deadlineMs: number): void => {
      node.apply({ data: Buffer.from(text), context: text, onBusy: "wait", deadlineMs });
    };
    for (const text of ["a", "b", "c"]) propose(text, 100_000);
    propose("late", 200);
    throws(() => node.apply({ data: Buffer.from("x") }), { code: "SERVER_BUSY" });
    equal(node.metrics().proposals.waitingForRoom, 2);
    await cluster.time.advance(400);
    deepEqual(
      leader.machine().dropped.map(({ context, code }) => `${String(context)} ${code}`),
      ["late SERVER_BUSY"],
    );
    cluster.net.heal();
    await cluster.time.until("applied", () => leader.texts().includes("c"));
    deepEqual(
      leader.texts().filter((text) => text.length === 1),
      ["a", "b", "c"],
    );
  });

  it("pairs following and leading, over an election and a shutdown", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const [leader, follower, other] = await cluster.leaderFirst();
    const told: string[] = [];
    for (const store of [follower, other]) {
      const machine = store.machine();
      Object.assign(machine, {
        onStartFollowing: (peer: number, term: number) => told.push(`${store.storeId} follows ${peer} in ${term}`),
        onStopFollowing: (peer: number, term: number) => told.push(`${store.storeId} leaves ${peer} in ${term}`),
        onLeaderStart: (term: number) => told.push(`${store.storeId} leads ${term}`),
        onLeaderStop: () => told.push(`${store.storeId} is shutting down`),
      });
    }
    const old = leader.node().term;
    leader.kill();
    const next = await cluster.elected(7, leader);
    const last = next === follower ? other : follower;
    await cluster.write("two");
    const term = next.node().term;
    const leaderPeer = 10 + leader.storeId;
    const of = (store: TestStore): string[] => told.filter((what) => what.startsWith(`${store.storeId} `));
    deepEqual(of(next), [`${next.storeId} leaves ${leaderPeer} in ${old}`, `${next.storeId} leads ${term}`]);
    deepEqual(of(last), [
      `${last.storeId} leaves ${leaderPeer} in ${old}`,
      `${last.storeId} follows ${10 + next.storeId} in ${term}`,
    ]);
    last.node().shutdown();
    next.node().shutdown();
    equal(of(next).at(-1), `${next.storeId} is shutting down`);
    equal(of(last).at(-1), `${last.storeId} leaves ${10 + next.storeId} in ${term}`);
  });

  it("tells how replication goes: peers that come, fall silent, come back and are removed", async () => {
    const changes: ReplicatorChange[] = [];
    cluster.hostOptions = { onReplicatorStateChange: (change) => changes.push(change) };
    await cluster.start(3);
    const leader = await cluster.elected();
    await cluster.write("one");
    await cluster.time.advance(2_000);
    const [a, b] = cluster.others(leader).map((store) => 10 + store.storeId) as [number, number];
    deepEqual(new Set(events(changes)), new Set([`${a} created`, `${a} online`, `${b} created`, `${b} online`]));
    changes.length = 0;
    const away = cluster.store(a - 10);
    cluster.net.isolate(away.name, cluster.names);
    await cluster.time.advance(5_000);
    deepEqual(events(changes), [`${a} offline`]);
    cluster.net.heal();
    await cluster.time.until("back", () => events(changes).includes(`${a} online`));
    await cluster.time.advance(3_000);
    changes.length = 0;
    await cluster.succeed(leader.node().removePeer(b));
    await cluster.time.advance(2_000);
    deepEqual(events(changes), [`${b} destroyed`]);
    changes.length = 0;
    leader.node().shutdown();
    deepEqual(events(changes), [`${a} destroyed`]);
  });

  it("reads committed user entries back: the one asked for or the next", async () => {
    await cluster.start(3, [7], { maxLogEntries: 1_000 });
    const leader = await cluster.elected();
    await cluster.time.until("begun", () => leader.node().applied === 2);
    const first = leader.node().applied;
    await cluster.write("a");
    await cluster.write("b");
    const node = leader.node();
    const text = (index: number): string => {
      const log = node.readCommittedUserLog(index);
      return `${log.index} ${Buffer.from(log.data).toString()}`;
    };
    equal(text(first + 1), `${first + 1} a`);
    equal(text(first + 2), `${first + 2} b`);
    // The entry with which the leader began is none of a user.
    equal(text(first), `${first + 1} a`);
    throws(() => node.readCommittedUserLog(first + 3), { code: "INVALID_ARGUMENT", message: /not committed yet/ });
    throws(() => node.readCommittedUserLog(0), { code: "INVALID_ARGUMENT" });
    await cluster.time.until("the log was cut", () => node.status().truncatedIndex >= first + 2, 60_000);
    throws(() => node.readCommittedUserLog(first + 1), { code: "NOT_FOUND", message: /begins at/ });
  });

  it("has figures, and says them in words", async () => {
    await cluster.start(3);
    await cluster.write("a");
    await cluster.write("bb");
    const [leader, slow] = await cluster.leaderFirst();
    cluster.net.isolate(slow.name, cluster.names);
    await cluster.write("ccc", cluster.others(slow));
    const { proposals, apply, replication, applied, committed, snapshots } = leader.node().metrics();
    deepEqual([proposals.proposed, proposals.proposedBytes, proposals.applied, proposals.pending], [3, 6, 3, 0]);
    ok(apply.batches > 0 && apply.entries >= 4 && apply.bytes >= 6);
    deepEqual([applied, snapshots.sent], [committed, 0]);
    equal(replication.length, 2);
    equal(replication.find(({ storeId }) => storeId === slow.storeId)?.lag, 1);
    equal(slow.node().metrics().proposals.proposed, 0);
    deepEqual(slow.node().metrics().replication, []);
    const text = leader.node().describe();
    match(text, /group 7 peer \d+: leader, term \d+/);
    match(text, new RegExp(`to peer ${10 + slow.storeId} on store ${slow.storeId} \\(voter\\): \\w+, 1 behind`));
    match(text, /3 made, 0 dropped/);
  });

  it("acknowledges nothing that its earlier incarnation in this process has on its way to the disk", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const [leader, follower] = await cluster.leaderFirst();
    const release = follower.holdSyncs();
    await cluster.write("two", [leader]);
    await cluster.time.advance(100);
    const { lastIndex } = leader.log.group(7) ?? { lastIndex: 0 };
    equal(follower.log.group(7)?.lastIndex, lastIndex);
    const node = follower.node();
    node.shutdown();
    await node.join();
    const { groupId, peerId, confState, peers, applied } = follower.machine().data;
    follower.host.createGroup({ groupId, peerId, stateMachine: follower.machine(), applied, confState, peers });
    const match = (): number => leader.progressOf(follower)?.match ?? 0;
    await cluster.time.advance(500);
    ok(match() < lastIndex, `${match()} of ${lastIndex} is acknowledged`);
    release();
    await cluster.time.until("the entry is acknowledged", () => match() >= lastIndex);
    await cluster.write("three");
  });

  it("shuts down after the call of its state machine that is under way, answers who waits, and may start again", async () => {
    await cluster.start(1);
    const store = cluster.store(1);
    await cluster.write("one");
    const release = store.machine().holdApplying();
    const node = store.node();
    node.apply({ data: Buffer.from("two"), context: "two" });
    await cluster.time.advance(100);
    let stops = 0;
    Object.assign(store.machine(), { onShutdown: () => stops++ });
    const read = node.readIndex();
    node.shutdown();
    node.shutdown();
    await rejects(read, { code: "SHUTTING_DOWN" });
    equal(node.status().state, "shutting");
    equal(stops, 0);
    throws(() => node.apply({ data: Buffer.from("x") }), { code: "SHUTTING_DOWN" });
    equal(store.host.group(7), undefined);
    release();
    await node.join();
    equal(node.status().state, "shutdown");
    equal(stops, 1);
    const data = store.data.get(7);
    ok(data !== undefined);
    const { groupId, peerId, confState, peers, applied } = data;
    const stateMachine = store.machine();
    store.host.createGroup({ groupId, peerId, stateMachine, applied, confState, peers });
    await cluster.write("three");
    deepEqual(store.texts(), ["one", "two", "three"]);
  });

  describe("an exception of the state machine puts the node in error permanently", () => {
    for (const kind of ["thrown", "rejected"] as const) {
      it(`${kind} by onApply: with the entry's index, and the others go on`, async () => {
        await cluster.start(3);
        await cluster.write("one");
        const [leader, broken] = await cluster.leaderFirst();
        broken.machine().beforeApply = () => {
          if (kind === "thrown") throw new Error("cannot");
          return Promise.reject(new Error("cannot"));
        };
        const at = leader.node().applied + 1;
        await cluster.write("two", cluster.others(broken));
        await cluster.time.advance(500);
        const { state, error } = broken.node().status();
        equal(state, "error");
        match(error?.message ?? "", new RegExp(`applying entries ${at} to ${at} failed: cannot`));
        deepEqual(broken.texts(), ["one"]);
        await cluster.write("three", cluster.others(broken));
        deepEqual(broken.texts(), ["one"]);
        await rejects(broken.node().readIndex(), { message: /cannot/ });
      });
    }

    it("thrown by onConfigurationCommitted", async () => {
      await cluster.start(3);
      await cluster.write("one");
      const [leader, broken, healthy] = await cluster.leaderFirst();
      const { applied } = leader.node();
      Object.assign(broken.machine(), {
        onConfigurationCommitted: () => {
          throw new Error("no such peer");
        },
      });
      follow(leader.node().removePeer(10 + healthy.storeId));
      await cluster.time.until("in error", () => broken.node().status().state === "error");
      match(
        broken.node().status().error?.message ?? "",
        new RegExp(`membership change at ${applied + 1} failed: no such`),
      );
    });

    it("rejected by onSnapshotLoad", async () => {
      const { behind } = await leaveBehind();
      await behind.open(SHORT_LOG);
      behind.machine().beforeLoad = () => Promise.reject(new Error("cannot read it"));
      await cluster.time.until("in error", () => behind.node().status().state === "error");
      match(behind.node().status().error?.message ?? "", /loading the snapshot at \d+ failed: cannot read it/);
    });
  });

  it("removes the staged snapshot of a peer that is destroyed before it was loaded", async () => {
    const { behind } = await leaveBehind();
    await behind.open(SHORT_LOG);
    const gate = deferred();
    behind.machine().beforeLoad = () => gate.promise;
    await cluster.time.until("installed", () => behind.log.group(7)?.pendingInstall !== undefined);
    await cluster.time.advance(50);
    equal((await behind.disk.list("snapshots")).length, 1);
    behind.createsPeers = false;
    void behind.host.destroyGroup(7, { confVer: 9, version: 1 });
    await cluster.time.advance(100);
    gate.resolve();
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
    deepEqual(behind.fatal, []);
  });

  it("refuses a snapshot for which there is no space, cleans up, and takes it when there is @slow", async () => {
    const { leader, behind } = await leaveBehind();
    let isFull = true;
    behind.disk.intercept = (call, path) => {
      if (isFull && call === "write" && path.startsWith("snapshots/")) {
        throw Object.assign(new Error("write"), { code: "ENOSPC" });
      }
    };
    await behind.open(SHORT_LOG);
    await cluster.time.until("refused", () => behind.lines.some((line) => line.includes("DISK_FULL")));
    await cluster.time.until("told", () => leader.lines.some((line) => line.includes("DISK_FULL")));
    let saved = 0;
    leader.disk.intercept = (call, path) => {
      if (call === "write" && path.startsWith("snapshots/send")) saved++;
    };
    await cluster.time.advance(20_000);
    ok(saved <= 5, `the leader wrote ${saved} snapshots for a store that has no room`);
    isFull = false;
    await cluster.time.until("caught up", () => behind.texts().length === 30);
    await cluster.time.advance(100);
    deepEqual(await behind.disk.list("snapshots"), []);
  });

  it("sends snapshots no faster than the limit of the host", async () => {
    const limits = { ...SHORT_LOG, maxSnapshotBytesPerSecond: 100_000 };
    const { behind } = await leaveBehind(limits, "x".repeat(10_000));
    await behind.open(limits);
    let startMs = 0;
    cluster.net.sim.intercept = (path, _from, to, bytes) => {
      if (path === RaftMethods.Snapshot.path && to === behind.name && startMs === 0) startMs = cluster.time.nowMs;
      return bytes;
    };
    await cluster.time.until("caught up", () => behind.texts().length === 30);
    const tookMs = cluster.time.nowMs - startMs;
    ok(tookMs > 1_500 && tookMs < 6_000, `${tookMs} ms for 300,000 bytes at 100,000 per second`);
  });
});
