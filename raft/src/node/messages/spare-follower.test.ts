import { deepEqual, equal, ok } from "node:assert/strict";
import { TestCluster, learner, voter, type TestStore } from "../testing/test-store.js";

/** The test network delays each message by 1 ms. */
const ROUND_TRIP_MS = 2;
const BATCH_DELAY_MS = 4;

describe("raft host: the spare follower", () => {
  let cluster: TestCluster;
  let leader: TestStore;
  let count = 0;

  async function start(peers = [voter(1), voter(2), voter(3)], seed = 1): Promise<void> {
    cluster = new TestCluster(seed);
    // No heartbeat falls within a test.
    await cluster.start(peers.length, [], { tickMs: 10_000 });
    cluster.addGroup(7, peers);
    leader = cluster.store(1);
    leader.node().campaign();
    await cluster.write("first");
    await cluster.time.advance(20);
  }

  function write(padding = ""): Promise<void> {
    const text = `${count++}${padding}`;
    leader.node().apply({ data: Buffer.from(text), lazyCommit: true });
    return cluster.time.until("applied", () => leader.hasApplied(text));
  }

  const read = (): Promise<void> => cluster.time.finish(leader.node().readIndex());

  /** Runs 20 calls one after another. Returns their latencies, and how many batches each follower has got. */
  async function run(call: () => Promise<void>, pauseMs = 0) {
    const latencies: number[] = [];
    cluster.net.counts.clear();
    while (latencies.length < 20) {
      const startMs = cluster.time.nowMs;
      await call();
      latencies.push(cluster.time.nowMs - startMs);
      if (pauseMs > 0) await cluster.time.advance(pauseMs);
    }
    const batchesTo = ({ name }: TestStore): number =>
      [...cluster.net.counts].find(([where]) => where.endsWith(` ${leader.name}>${name}`))?.[1] ?? 0;
    return { latencies, batches: cluster.others(leader).map(batchesTo) };
  }

  function slowDown(store: TestStore, ms: number): void {
    store.disk.intercept = (call) =>
      call === "datasync" ? new Promise((resolve) => void cluster.time.plan(ms, resolve)) : undefined;
  }

  const delayed = (latencies: number[]): number[] => latencies.filter((ms) => ms > ROUND_TRIP_MS);

  afterEach(() => cluster.assertNoFatal());

  for (const [name, call] of Object.entries({ writes: () => write(), reads: read })) {
    it(`gets ${name} that follow each other closely in batches, at no cost in latency`, async () => {
      await start();
      const { latencies, batches } = await run(call);
      deepEqual(delayed(latencies), []);
      ok(Math.max(...batches) === 20 && Math.min(...batches) <= 11, String(batches));
    });

    it(`gets ${name} at once if they are further apart`, async () => {
      await start();
      deepEqual((await run(call, 1)).batches, [20, 20]);
    });

    for (const storeId of [2, 3]) {
      it(`takes over from store ${storeId} after delaying at most one of the ${name} by one batch`, async () => {
        await start();
        await run(call);
        cluster.net.isolate(`store-${storeId}`, cluster.names);
        const late = delayed((await run(call)).latencies);
        ok(late.length <= 1 && late.every((ms) => ms <= ROUND_TRIP_MS + BATCH_DELAY_MS), String(late));
      });

      it(`is store ${storeId} for ${name} if that is further away`, async () => {
        await start();
        cluster.net.sim.slowNodes.set(`store-${storeId}`, 0.25);
        const { latencies, batches } = await run(call);
        deepEqual([delayed(latencies), batches[3 - storeId]], [[], 20]);
      });
    }
  }

  it("has the whole log one batch delay after the last write", async () => {
    await start();
    await run(() => write());
    await cluster.time.advance(BATCH_DELAY_MS);
    for (const { log } of cluster.stores) equal(log.group(7)?.lastIndex, leader.log.group(7)?.lastIndex);
  });

  it("serves its own read of the last write without waiting for the batch", async () => {
    await start();
    for (const follower of cluster.others(leader)) {
      await run(() => write());
      await cluster.time.finish(follower.node().readIndex(), ROUND_TRIP_MS + 1);
      ok(follower.hasApplied(String(count - 1)));
    }
  });

  it("gets writes at once while the leader's own disk is slow", async () => {
    await start();
    slowDown(leader, 50);
    const commit = (): Promise<void> => {
      const { committed } = leader.node().status();
      leader.node().apply({ data: Buffer.from("text"), lazyCommit: true });
      return cluster.time.until("committed", () => leader.node().status().committed > committed);
    };
    deepEqual(delayed((await run(commit)).latencies), []);
  });

  it("delays the election after the leader's death by at most one message @slow", async () => {
    /** The time from the first request for a vote until there is a leader. */
    const electionMs = async (seed: number, isSpareBehind: boolean): Promise<number> => {
      await start(undefined, seed);
      // Until the first election no longer counts as one in progress.
      await cluster.time.advance(25_000);
      await run(() => write());
      while (isSpareBehind && new Set(cluster.stores.map(({ log }) => log.group(7)?.lastIndex)).size === 1)
        await write();
      if (!isSpareBehind) await cluster.time.advance(20);
      leader.kill();
      const hasCandidate = () => cluster.others(leader).some((store) => store.node().status().state !== "follower");
      await cluster.time.until("a candidate", hasCandidate);
      const startMs = cluster.time.nowMs;
      await cluster.time.until("a leader", () => cluster.leader() !== undefined, 60_000);
      return cluster.time.nowMs - startMs;
    };
    for (let seed = 1; seed <= 10; seed++) {
      const [level, behind] = [await electionMs(seed, false), await electionMs(seed, true)];
      ok(behind <= level + ROUND_TRIP_MS / 2, `seed ${seed}: ${behind} ms instead of ${level}`);
    }
  });

  it("gets large writes at once", async () => {
    await start();
    deepEqual((await run(() => write("v".repeat(9_000)))).batches, [20, 20]);
  });

  it("is not replaced by a learner that answers sooner", async () => {
    await start([voter(1), voter(2), voter(3), learner(4)]);
    for (const name of ["store-2", "store-3"]) cluster.net.sim.slowNodes.set(name, 0.25);
    equal(Math.max(...(await run(() => write())).latencies), ROUND_TRIP_MS + 0.5);
  });

  it("does not exist among five voters", async () => {
    await start([1, 2, 3, 4, 5].map((storeId) => voter(storeId)));
    deepEqual((await run(() => write())).batches, [20, 20, 20, 20]);
  });
});
