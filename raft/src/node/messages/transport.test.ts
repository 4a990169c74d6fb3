import { deepEqual, equal, match, ok } from "node:assert/strict";
import { RheaError, type StreamListener } from "@rhea/common";
import { MIN_LEVEL, RaftMethods, type HandshakeInit, type RaftBatchReply } from "@rhea/proto";
import { follow, TestCluster, type TestStore } from "../testing/test-store.js";

describe("raft host: transport", () => {
  let cluster: TestCluster;

  /** Opens a stream to the first store with a handshake, as store 9. */
  function dial(handshake = good, listener: Partial<StreamListener<RaftBatchReply>> = {}) {
    const stream = cluster.net.of("stranger").connect("store-1").stream(RaftMethods.Messages);
    stream.listen({ onMessage: () => undefined, onClose: () => undefined, ...listener });
    stream.send({ handshake });
    return stream;
  }

  /** What the first store answers to a handshake. */
  function ping(handshake: HandshakeInit): Promise<RaftBatchReply> {
    return cluster.time.finish(new Promise((onMessage) => dial(handshake, { onMessage })));
  }

  /** Starts a group and holds back the syncs of its leader's log; `recover` lets them go and sees a write through. */
  async function stallLeader() {
    await cluster.start(3);
    await cluster.write("one");
    const stalled = cluster.leader() as TestStore;
    const release = stalled.holdSyncs("log");
    const recover = async () => {
      release();
      await cluster.write("three");
    };
    return { stalled, recover };
  }

  const good: HandshakeInit = {
    protocolVersion: 1,
    clusterId: 1,
    storeId: 9,
    incarnation: 5,
    bootNonce: Buffer.from("boot"),
    featureLevel: MIN_LEVEL,
    toStoreId: 1,
  };

  beforeEach(async () => {
    cluster = new TestCluster();
  });

  afterEach(() => cluster.assertNoFatal());

  it("refuses a store below the lowest feature level, with the upgrade step", async () => {
    await cluster.start(1);
    const { error } = await ping({ ...good, featureLevel: MIN_LEVEL - 1 });
    equal(error?.code, "VERSION_UNSUPPORTED");
    match(error.message, /upgrade the whole cluster to 0\.6\.0 first/);
  });

  it("refuses handshakes of other clusters, versions, addressees and older incarnations, with typed errors", async () => {
    await cluster.start(1);
    const store = cluster.store(1);
    equal((await ping(good)).handshake?.storeId, 1);
    equal((await ping({ ...good, clusterId: 2 })).error?.code, "CLUSTER_MISMATCH");
    equal((await ping({ ...good, protocolVersion: 9 })).error?.code, "VERSION_UNSUPPORTED");
    equal((await ping({ ...good, toStoreId: 4 })).error?.code, "NOT_FOUND");
    equal((await ping({ ...good, incarnation: 4 })).error?.code, "STALE_IDENTITY");
    equal((await ping({ ...good, bootNonce: Buffer.from("other") })).error?.code, "STALE_IDENTITY");
    equal((await ping({ ...good, incarnation: 6 })).handshake?.storeId, 1);
    ok(store.lines.some((line) => line.includes("STALE_IDENTITY")));
  });

  it("remembers no incarnation and no log that a store cannot have: the store of that id would be refused forever", async () => {
    await cluster.start(1);
    for (const absurd of [{ incarnation: 2 ** 53 - 1 }, { bootNonce: Buffer.alloc(40_000) }, { storeId: 0 }])
      equal((await ping({ ...good, ...absurd })).error?.code, "INVALID_ARGUMENT");
    const stream = dial();
    stream.send({ logFrame: 2 ** 53 - 1 });
    await cluster.time.advance(50);
    equal((await ping({ ...good, incarnation: 6, logEnd: 20 })).handshake?.storeId, 1);
  });

  it("hears nothing more of an incarnation once a newer one is known, though its stream still stands", async () => {
    cluster.staleDiskCheck = "members";
    await cluster.start(1);
    const { host } = cluster.store(1);
    let isClosed = false;
    const stream = dial(good, { onClose: () => (isClosed = true) });
    const say = async (): Promise<number> => {
      const before = host.stats().messagesReceived;
      stream.send({ messages: [{ groupId: 7, fromPeer: 19, toPeer: 11 }] });
      await cluster.time.advance(10);
      return host.stats().messagesReceived - before;
    };
    equal(await say(), 1);
    // As a store does that runs the stale-disk check.
    const other = { ...good, incarnation: 6, address: "" };
    await cluster.time.finish(
      cluster.net
        .of("copy")
        .connect("store-1")
        .unary(RaftMethods.Admission, { handshake: other, groups: [] }, { timeoutMs: 100 }),
    );
    equal(await say(), 0);
    equal(isClosed, true);
  });

  it("says once a minute, not for each message, what a store does wrong", async () => {
    await cluster.start(3);
    const { lines } = cluster.store(1);
    const stream = dial();
    const say = async (): Promise<void> => {
      stream.send({ messages: [{ groupId: 7, fromPeer: 12, toPeer: 11 }] });
      stream.send({ messages: [{ groupId: 0 }] });
      await cluster.time.advance(100);
    };
    const said = (): string[] => lines.filter((line) => line.includes("dropped a"));
    for (let i = 0; i < 5; i++) await say();
    equal(said().length, 2, said().join("\n"));
    await cluster.time.advance(60_000);
    await say();
    equal(said().length, 4, said().join("\n"));
    ok(said().every((line, at) => line.includes('"heldBack":4') === at > 1));
  });

  it("says once a minute that it cannot reach a store, and at once when that starts over", async () => {
    await cluster.start(3);
    const [leader, away] = await cluster.leaderFirst(7);
    const said = (): number => leader.lines.filter((line) => line.includes("cannot reach store")).length;
    await cluster.time.advance(5_000);
    const before = said();
    away.kill();
    await cluster.time.advance(70_000);
    equal(said() - before, 2);
    await away.open();
    await cluster.time.advance(3_000);
    away.kill();
    await cluster.time.advance(1_000);
    equal(said() - before, 3);
  });

  it("does not talk to the wrong store at an address", async () => {
    cluster.addresses.set(2, "store-3");
    await cluster.start(3);
    await cluster.time.advance(5_000);
    ok(
      cluster.store(1).lines.some((line) => line.includes("refresh the address")),
      cluster.store(1).lines.join("\n"),
    );
    cluster.addresses.clear();
    await cluster.write("one");
  });

  it("carries the heartbeats of all groups in one message per store and interval @slow", async () => {
    const groups = Array.from({ length: 100 }, (_, i) => 100 + i);
    await cluster.start(3, groups);
    for (const groupId of groups) await cluster.elected(groupId);
    await cluster.time.advance(3_000);
    cluster.net.counts.clear();
    await cluster.time.advance(2_000);
    const leaders = cluster.stores.filter((store) => store.host.stats().leaders > 0);
    ok(leaders.length > 0);
    for (const leader of leaders) {
      for (const other of cluster.others(leader)) {
        const sent = cluster.net.counts.get(`${RaftMethods.Messages.path} ${leader.name}>${other.name}`) ?? 0;
        // Ten intervals of heartbeats, and as many batches of answers to the other leaders' heartbeats.
        ok(sent >= 10 && sent <= 10 * leaders.length + 2, `${leader.name} sent ${sent} messages to ${other.name}`);
      }
    }
  });

  it("asks for the reads of all groups of a Ready cycle in one message per store", async () => {
    const groups = Array.from({ length: 20 }, (_, i) => 100 + i);
    await cluster.start(3, groups);
    const first = cluster.store(1);
    for (const groupId of groups) await cluster.write("x", cluster.stores, groupId);
    await cluster.moveLeaders(groups, first);
    await cluster.time.advance(1_030);
    cluster.net.counts.clear();
    const reads = groups.map((groupId) => follow(first.node(groupId).readIndex()));
    await cluster.time.until("read", () => reads.every(({ done }) => done), 50);
    equal(cluster.net.counts.get(`${RaftMethods.Messages.path} store-1>store-2`), 1);
    equal(cluster.net.counts.get(`${RaftMethods.Messages.path} store-2>store-1`), 1);
  });

  it("stops heartbeats of a leader whose disk does not answer, so that another takes over", async () => {
    const { stalled, recover } = await stallLeader();
    stalled.node().apply({ data: Buffer.from("two") });
    await cluster.time.until("another leader", () => cluster.others(stalled).some((store) => store.node().isLeader));
    await recover();
  });

  it("lets another take over from a leader whose disk does not answer also while it is given work", async () => {
    const { stalled, recover } = await stallLeader();
    for (let i = 0; i < 60 && !cluster.others(stalled).some((store) => store.node().isLeader); i++) {
      if (stalled.node().isLeader) stalled.node().apply({ data: Buffer.from(`more ${i}`) });
      await cluster.time.advance(100);
    }
    ok(cluster.others(stalled).some((store) => store.node().isLeader));
    await recover();
  });

  it("stops the process when the log fails", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const leader = cluster.leader() as TestStore;
    leader.disk.intercept = (call) => {
      if (call === "datasync") throw new RheaError("DISK_FAILED", "EIO");
    };
    leader.propose("two");
    await cluster.time.until("fatal", () => leader.fatal.length > 0);
    deepEqual(leader.machine().contexts, ["one"]);
    ok(leader.fatal.every(({ code }) => code === "DISK_FAILED"));
    leader.fatal.length = 0;
    await cluster.time.until("another leader", () => cluster.others(leader).some((store) => store.node().isLeader));
  });

  it("drops messages for a peer id that is not the one here", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const store = cluster.store(1);
    const { term } = store.node();
    const stream = dial();
    stream.send({ messages: [{ type: 5, groupId: 7, fromPeer: 12, toPeer: 99, term: term + 5, initial: true }] });
    stream.send({ messages: [{ type: 77, groupId: 7, fromPeer: 12, toPeer: 11, term: term + 5 }] });
    stream.send({ messages: [{ type: 3, groupId: 7, fromPeer: 12, toPeer: 11, term: 2 ** 60 }] });
    await cluster.time.advance(50);
    equal(store.node().term, term);
    deepEqual(store.unknown, []);
  });

  it("takes no numbers from a message that cannot be: they would be written down forever", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const store = cluster.store(1);
    const { term } = store.node();
    const stream = dial();
    const [unknown, known] = [
      { groupId: 2 ** 53 - 9, fromPeer: 12, toPeer: 11, term: 2, initial: true },
      { groupId: 7, fromPeer: 99, toPeer: 11 },
    ];
    stream.send({ heartbeat: { items: [unknown] } });
    stream.send({ messages: [{ ...unknown, type: 3 }] });
    for (const made of [2 ** 32 - 1, 2 ** 48 - 1, 2 ** 53 - 1]) {
      stream.send({ messages: [{ ...known, type: 3, term: made }] });
      stream.send({ heartbeat: { items: [{ ...known, term: made }] } });
      stream.send({ acks: [{ ...known, term: made }] });
    }
    await cluster.time.advance(50);
    deepEqual([store.node().term, store.unknown], [term, []]);
  });

  it("hears a member only from the store that it is on", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const store = cluster.store(1);
    const { term } = store.node();
    const stream = dial();
    const member = { groupId: 7, fromPeer: 12, toPeer: 11, term: term + 5 };
    stream.send({ messages: [{ ...member, type: 3 }], heartbeat: { items: [member] }, acks: [member] });
    await cluster.time.advance(50);
    equal(store.node().term, term);
    await cluster.write("two");
  });

  it("asks the embedder about unknown groups for initial messages only", async () => {
    await cluster.start(1, []);
    const store = cluster.store(1);
    store.createsPeers = false;
    const stream = dial();
    const message = { type: 3, groupId: 8, fromPeer: 12, toPeer: 11, term: 2 };
    stream.send({ messages: [message, { ...message, initial: true, startKey: Buffer.from("k") }] });
    await cluster.time.advance(50);
    const asked = store.unknown.map((m) => [m.groupId, m.toPeer, m.fromStore, Buffer.from(m.startKey).toString()]);
    deepEqual(asked, [[8, 11, 9, "k"]]);
  });

  it("survives random kills, cuts and restarts: what was applied is the same everywhere @slow", async () => {
    const seed = Number(process.env["SEED"] ?? 20_240_607);
    cluster = new TestCluster(seed);
    await cluster.start(3, [7], { maxLogEntries: 40 });
    const { rng } = cluster;
    let proposed = 0;
    for (let round = 0; round < 120; round++) {
      const store = cluster.store(1 + rng.int(3));
      const dice = rng.int(10);
      if (dice === 0 && store.isOpen) store.kill();
      else if (dice === 1 && !store.isOpen) await store.open({ maxLogEntries: 40 });
      else if (dice === 2) cluster.net.isolate(store.name, cluster.names);
      else if (dice === 3) cluster.net.heal();
      const leader = cluster.leader();
      for (let i = 0; i < 5; i++) {
        try {
          leader?.node().apply({ data: Buffer.from(`p${proposed++}`) });
        } catch (error) {
          if (!(error instanceof RheaError)) throw error;
        }
      }
      await cluster.time.advance(rng.int(600));
    }
    cluster.net.heal();
    for (const store of cluster.stores) if (!store.isOpen) await store.open({ maxLogEntries: 40 });
    await cluster.time.advance(5_000);
    await cluster.write("end");
    const [first, ...rest] = cluster.stores.map((store) => store.texts());
    for (const texts of rest) deepEqual(texts, first, `seed ${seed}`);
    equal(new Set(first).size, first?.length, `seed ${seed}: nothing twice`);
    ok((first?.length ?? 0) > 10, `seed ${seed}: only ${first?.length ?? 0} were applied`);
  });
});
