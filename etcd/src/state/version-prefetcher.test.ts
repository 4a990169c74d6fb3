import assert from "node:assert/strict";
import { CompareTarget } from "@rhea/proto/etcd";
import { createRandom } from "@rhea/testkit";
import type { PrefetchPriority, Rows } from "../host.js";
import type { Ask } from "../testing/api.js";
import { eventsOf } from "../testing/caller.js";
import { Rounds } from "../testing/rounds.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

/** Makes a peer's present rows cold, and holds each prefetch until it is released. */
class ColdDisk {
  /** Reads of cold rows. */
  blockingReads = 0;
  readonly held: { keys: readonly string[]; priority: PrefetchPriority; finish: () => void }[] = [];

  constructor(rows: Rows, stored: ReadonlyMap<string, Buffer>) {
    const [cold, cached, get] = [new Set(stored.keys()), new Set<string>(), rows.get.bind(rows)];
    rows.get = (key) => ((this.blockingReads += Number(cold.delete(key))), get(key));
    const hold = (keys: readonly string[], priority: PrefetchPriority) =>
      new Promise<void>((finish) => this.held.push({ keys, priority, finish }));
    const prefetch = async (keys: readonly string[], priority: PrefetchPriority) => {
      await hold(keys, priority);
      for (const key of keys) {
        cold.delete(key);
        if ((get(key)?.length ?? 0) <= 16 << 10) cached.add(key);
      }
    };
    rows.prefetch = (keys, priority) => (keys.every((key) => cached.has(key)) ? undefined : prefetch(keys, priority));
    rows.load = async (keys) => {
      await hold(keys, "normal");
      const loaded = keys.map((key) => get(key));
      return (at) => loaded[at];
    };
  }
}

const KEY = "k00000";
const swap = (key: string) => ({
  compare: [{ key, target: CompareTarget.VALUE, value: "v" }],
  success: [{ requestPut: { key, value: "new" } }],
});

describe("cold rows of a keyspace", () => {
  let rig: Rig;
  let disk: ColdDisk;

  async function start(count: number, value = "v"): Promise<void> {
    rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(count), value);
    await rig.time.advance(6_000);
    disk = new ColdDisk(rig.peer(1), rig.peer(1).published);
  }

  const whenHeld = () => rig.time.until("a prefetch", () => disk.held.length > 0);

  /** Finishes prefetches until no more come. Returns the number of rows of each round. */
  async function release(): Promise<number[]> {
    const rounds: number[] = [];
    await rig.time.advance(20);
    while (disk.held.length > 0) {
      rounds.push(disk.held.flatMap(({ keys }) => keys).length);
      for (const { finish } of disk.held.splice(0)) finish();
      await rig.time.advance(20);
    }
    assert.equal(disk.blockingReads, 0);
    return rounds;
  }

  for (const [name, request] of [
    ["Range", ALL],
    ["Txn", { compare: swap(KEY).compare, success: [{ requestRange: ALL }] }],
    ["HashKV", {}],
  ] satisfies Ask[]) {
    it(`delay only the ${name} that reads them`, async () => {
      await start(300);
      const call = rig.at(1).begin(name, request);
      await whenHeld();
      await rig.at(1).must("LeaseGrant", { ttl: 60 });
      await rig.at(1).must("Range", { ...ALL, keysOnly: true });
      await release();
      assert.deepEqual(await call.answer(), await rig.at(2).must(name, request));
    });
  }

  it("are loaded in batches by size, as the client reads", async () => {
    await start(70, "v".repeat(7 << 10));
    const call = rig.at(1).begin("Range", ALL, { readMs: Infinity });
    assert.deepEqual(await release(), [32]);
    call.readOn();
    assert.deepEqual(await release(), [32, 6]);
    assert.equal((await call.answer()).kvs?.length, 70);
  });

  it("bypass the cache in a long response, which reserves memory for 1 MiB of them @slow", async () => {
    await start(300, "v".repeat(7 << 10));
    const { responses } = rig.peer(1).replica.tenant.budgets;
    const call = rig.at(1).begin("Range", ALL, { readMs: Infinity });
    assert.deepEqual(await release(), [128]);
    assert.equal(responses.usedBytes >> 20, 1);
    call.readOn();
    assert.deepEqual(await release(), [128, 44]);
    assert.deepEqual(await call.answer(), await rig.at(2).must("Range", ALL));
    assert.equal(responses.usedBytes, 0);
  });

  it("are loaded ahead while a long response is sent, and may arrive in any order @slow", async () => {
    await start(300, "v".repeat(7 << 10));
    const call = rig.at(1).begin("Range", ALL);
    await whenHeld();
    const [first, ...ahead] = disk.held.splice(0);
    for (const { finish } of ahead.slice(1)) finish();
    await rig.time.advance(20);
    assert.deepEqual([ahead.length, call.receivedBytes], [3, 0]);
    first?.finish();
    await rig.time.advance(20);
    assert.deepEqual([call.receivedBytes >> 10, disk.held.length], [32 * 7, 1]);
    ahead[0]?.finish();
    await release();
    assert.deepEqual(await call.answer(), await rig.at(2).must("Range", ALL));
  });

  it("hold at most 8 MiB for long responses that nobody reads, and delay no other list", async () => {
    await start(20, "v".repeat(63 << 10));
    const { responses } = rig.peer(1).replica.tenant.budgets;
    const stalled = Array.from({ length: 30 }, () => rig.at(1).begin("Range", ALL, { readMs: Infinity }));
    await release();
    assert.equal(responses.usedBytes >> 20, 7);
    const call = rig.at(1).begin("Range", ALL);
    await release();
    assert.equal((await call.answer()).kvs?.length, 20);
    for (const one of stalled) one.cancel();
    assert.equal(responses.usedBytes, 0);
  });

  for (const bytes of [1, 100_000]) {
    it(`do not include a value of ${bytes} bytes that is new`, async () => {
      await start(1, "v".repeat(bytes));
      rig.at(1).begin("Range", ALL);
      assert.deepEqual(await release(), [1]);
      for (let second = 0; second < 8; second++) {
        await rig.at(1).must("Put", { key: "new", value: "v".repeat(bytes) });
        await rig.time.advance(1_000);
        await rig.at(1).must("Range", { key: "new" });
      }
      assert.equal(disk.held.length, 0);
    });
  }

  it("are loaded for a watcher that catches up, before its later events", async () => {
    await start(300);
    const watch = await rig.at(1).watch({ ...ALL, startRevision: 1 });
    await rig.at(1).must("Put", { key: "z" });
    await release();
    assert.deepEqual(
      eventsOf(watch).map(({ kv }) => kv?.key),
      [...keysUpTo(300), "z"],
    );
  });

  it("are loaded together for a stream's queued events, and delay no other stream", async () => {
    await start(10);
    const watches = [];
    for (const prevKv of [true, true, true, false]) watches.push(await rig.at(1).watch({ ...ALL, prevKv }));
    for (const key of keysUpTo(10)) await rig.at(1).must("Put", { key });
    await rig.time.advance(20);
    assert.deepEqual(
      watches.map((watch) => eventsOf(watch).length),
      [0, 0, 0, 10],
    );
    // Finish only the prefetches of the first event.
    const first = disk.held[0]?.keys[0];
    for (const { keys, finish } of disk.held.splice(0)) if (keys[0] === first) finish();
    assert.deepEqual(await release(), [3 * 9]);
    assert.equal(watches.flatMap(eventsOf).filter(({ prevKv }) => prevKv?.value === "v").length, 30);
  });

  it("make an entry wait once, at high priority, also across a leader change", async () => {
    await start(10);
    const swaps = [...keysUpTo(9), KEY].map((key) => rig.at(1).begin("Txn", swap(key)));
    rig.at(1).begin("Put", { key: "k00009", ignoreValue: true });
    await whenHeld();
    assert.ok(disk.held.every(({ priority }) => priority === "high"));
    await rig.at(1).must("Range", { key: "other", serializable: true });
    rig.log.elect(2);
    await rig.at(2).must("Put", { key: KEY, value: "later" });
    assert.deepEqual(await release(), [11]);
    assert.equal(swaps.filter(({ responses }) => responses[0]?.succeeded === true).length, 9);
    assert.deepEqual(rig.peer(1).published, rig.peer(2).published);
  });

  it("keep a snapshot waiting for the entry without polling", async () => {
    await start(1);
    rig.at(1).begin("Txn", swap(KEY));
    await whenHeld();
    rig.peer(1).readIndex = async () => undefined;
    rig.tickMs = 0.01;
    const snapshot = rig.at(1).begin("Snapshot", {});
    await rig.time.advance(20);
    assert.deepEqual([snapshot.receivedBytes, rig.peer(1).replica.tenant.jobCount], [0, 0]);
    await release();
    assert.equal((await snapshot.answer()).error, undefined);
  });

  it("are not lost to a compaction while responses wait for them", async () => {
    await start(2);
    const watch = await rig.at(1).watch({ ...ALL, prevKv: true });
    const range = rig.at(1).begin("Range", ALL);
    await whenHeld();
    const puts = keysUpTo(2).map((key) => rig.at(1).begin("Put", { key, prevKv: true }));
    await rig.time.advance(20);
    await rig.at(1).must("Put", { key: KEY });
    await rig.at(1).must("Compact", { revision: 5, physical: true });
    for (const { finish } of disk.held) finish();
    assert.equal((await range.answer()).kvs?.[0]?.value, "v");
    for (const put of puts) assert.equal((await put.answer()).prevKv?.value, "v");
    assert.deepEqual(
      eventsOf(watch).map(({ prevKv }) => prevKv?.modRevision),
      [2, 2, 3],
    );
  });

  it("are read from another replica if theirs closes meanwhile", async () => {
    await start(1);
    const range = rig.at(1).begin("Range", ALL);
    const watch = await rig.at(1).watch({ ...ALL, startRevision: 1 });
    await whenHeld();
    rig.log.elect(2);
    rig.store(1).drop("a");
    assert.equal((await range.answer()).kvs?.length, 1);
    await rig.time.until("the event", () => eventsOf(watch).length > 0);
    await release();
    assert.deepEqual([eventsOf(watch).length, rig.peer(1).readBytes], [1, 0]);
    assert.equal(rig.peer(1).replica.tenant.budgets.responses.usedBytes, 0);
  });

  it("cannot be queued without bound by cancelled calls", async () => {
    await start(1, "v".repeat(1 << 20));
    for (let count = 0; count < 20; count++) {
      const call = rig.at(1).begin("Range", ALL);
      await rig.time.advance(5);
      call.cancel();
    }
    assert.equal(disk.held.length, 16);
  });

  it("change no result of random calls, however long each prefetch takes @slow", async function () {
    this.timeout(120_000);
    rig = await Rig.start();
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    for (const { replica } of rig.log.peers.values()) {
      replica.state.prefetcher.load = () =>
        random.chance(0.3) ? undefined : new Promise((resolve) => rig.time.plan(random.int(10), resolve));
    }
    const rounds = new Rounds(rig, random, 400);
    await rounds.fill();
    for (let round = 0; round < 80; round++) await rounds.play(5);
    await rig.rest();
    assert.deepEqual(rig.peer(1).published, rig.peer(2).published);
  });
});
