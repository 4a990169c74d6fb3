import assert from "node:assert/strict";
import { RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { Command, CommandKind, CommandResult, ReadKind, TxnOp, TxnResult, TxnStepKind, toBytes } from "@rhea/proto";
import type { CommandInit, KeyValueInit } from "@rhea/proto";
import { STORE_METRICS } from "../status/metrics.js";
import { VirtualStores } from "../testing/virtual-stores.js";

const kind = CommandKind.CMD_TRANSACTION;
const put = (key: string, value: string) => ({ ops: TxnOp.TXN_PUT, key: fromLatin1(key), value: fromLatin1(value) });
const get = (key: string) => ({ ops: TxnOp.TXN_GET, key: fromLatin1(key) });
const check = (key: string, value: string) => ({ ...get(key), ops: TxnOp.TXN_CHECK, expect: fromLatin1(value) });
const SESSION = { clientId: Buffer.alloc(16, 1), seq: 1, lowestOutstanding: 1 };

describe("cross-region transactions", function () {
  this.timeout(60_000);
  /** Regions 1 [,h), 2 [h,p) and 3 [p,), each led by the store of its number. */
  let stores: VirtualStores;

  beforeEach(async () => {
    stores = await new VirtualStores().begin("h", "p");
    for (const id of [2, 3]) await stores.lead(id, id);
  });

  /** Hands a transaction to store 3, as a client's stream does. */
  function start(entries: KeyValueInit[], more: CommandInit = {}): Promise<CommandResult | RheaError> {
    const bytes = toBytes(Command, { kind, entries, crossRegion: true, ...more });
    const region = stores.replica(3, 3);
    return new Promise((resolve) => {
      const sink = {
        command: (_: number, result: Uint8Array) => resolve(CommandResult.decode(result)),
        error: (_: number, error: RheaError) => resolve(error),
        read: () => assert.fail(),
      };
      const pending = { id: 0, sink, bytes, command: Command.decode(bytes), user: 0 };
      stores.engine(3).transactions.submit(region, pending, region.descriptor.epoch);
    });
  }
  async function run(...args: Parameters<typeof start>): Promise<CommandResult> {
    const result = await stores.time.finish(start(...args));
    if (result instanceof RheaError) throw result;
    return result;
  }
  const metric = (storeId: number, name: string) =>
    STORE_METRICS.find((each) => each.name === `rhea_store_transaction_${name}`)!.read({
      engine: stores.engine(storeId),
    } as never);
  const values = async () => [await stores.get(1, "a"), await stores.get(3, "z")];
  const allResolved = () =>
    stores.time.until("no intents or records", () =>
      [1, 2, 3].every((id) => [...stores.engine(id).internals()].every(({ intents }) => intents.isEmpty)),
    );

  /** The steps of an attempt that writes "a" and "z", whose coordinator does nothing more. */
  const attempt = { id: "orphan", primaryKey: fromLatin1("z") };
  async function prepare(entry: KeyValueInit = put("a", "1"), regionId = 1): Promise<readonly number[]> {
    const txn = { ...attempt, kind: TxnStepKind.TXN_PREPARE };
    return TxnResult.decode((await stores.execute(regionId, { kind, entries: [entry], txn })).value!).tokens;
  }
  async function commit(tokens: readonly number[], term?: number): Promise<CommandResult> {
    const leader = await stores.leader(3);
    const txn = {
      ...attempt,
      kind: TxnStepKind.TXN_COMMIT,
      startKey: fromLatin1("p"),
      tokens,
      term: term ?? leader.term,
    };
    return stores.time.finish(leader.execute({ kind, entries: [put("a", "1"), put("z", "1")], txn }));
  }

  it("takes one log entry within a region", async () => {
    const before = stores.replica(3, 3).appliedIndex;
    await run([put("y", "1"), put("z", "1")]);
    await stores.time.advance(100);
    assert.equal(stores.replica(3, 3).appliedIndex, before + 1);
  });

  it("writes in three regions, and returns the earlier values in request order", async () => {
    await run([put("a", "A"), put("i", "I"), put("z", "Z")]);
    const { value } = await run([
      put("a", "2"),
      get("z"),
      get("b"),
      get("i"),
      get("a"),
      check("a", "A"),
      put("z", "2"),
    ]);
    assert.deepEqual(
      TxnResult.decode(value!).values.map((one) => one.value && toLatin1(one.value)),
      ["Z", null, "I", "A"],
    );
    assert.deepEqual(await values(), ["2", "2"]);
    await allResolved();
  });

  for (const [regionId, key] of [
    [2, "i"],
    [3, "y"],
  ] as const)
    it(`writes nothing if a check fails in region ${regionId}, nor in a retry that would pass`, async () => {
      const entries = [put("a", "1"), check(key, "1"), put("z", "1")];
      assert.equal((await run(entries, SESSION)).applied, false);
      await stores.put(regionId, key, "1");
      assert.equal((await run(entries, SESSION)).applied, false);
      assert.deepEqual(await values(), [undefined, undefined]);
    });

  it("joins a resent command to its running attempt", async () => {
    await stores.put(1, "a", "0");
    const entries = [check("a", "0"), put("a", "1"), put("z", "1")];
    const [first, second] = await stores.time.finish(Promise.all([start(entries, SESSION), start(entries, SESSION)]));
    assert.deepEqual(second, first);
    assert.deepEqual(metric(3, "attempts_total"), Object.entries({ completed: 1, failed: 0 }));
    assert.deepEqual(await values(), ["1", "1"]);
  });

  it("fails queued attempts with a stale check on the primary key before they lock a lower key", async () => {
    await stores.put(3, "z", "0");
    const before = stores.replica(1, 1).revision;
    const attempts = ["a", "b", "c", "d"].map((key) => start([put("z", key), check("z", "0"), put(key, "1")]));
    const results = (await stores.time.finish(Promise.all(attempts))) as CommandResult[];
    assert.deepEqual(
      results.map(({ applied, value }) => applied || TxnResult.decode(value!).failedEntry),
      [true, 1, 1, 1],
    );
    await allResolved();
    assert.equal(stores.replica(1, 1).revision, before + 2, "one prepare and one resolve");
  });

  it("gives a waiting prepare its place back after a timeout", async () => {
    await prepare();
    const leader = await stores.leader(1);
    const step = (id: string, stepKind: TxnStepKind = TxnStepKind.TXN_PREPARE) =>
      leader.execute({ kind, entries: [put("a", id)], txn: { ...attempt, id, kind: stepKind } });
    await assert.rejects(stores.time.finish(step("first")), { code: "SERVER_BUSY" });
    const waiting = Promise.allSettled([step("second"), step("first")]);
    await stores.time.finish(step(attempt.id), 100); // a repeated prepare passes those that wait for it
    await stores.time.finish(step(attempt.id, TxnStepKind.TXN_RESOLVE));
    assert.deepEqual(
      (await stores.time.finish(waiting)).map(({ status }) => status),
      ["rejected", "fulfilled"],
    );
  });

  it("puts the cleanup of back-to-back transactions into the entries of the next", async () => {
    const entryCount = () => stores.replica(1, 1).appliedIndex + stores.replica(3, 3).appliedIndex;
    const before = entryCount();
    for (let i = 0; i < 10; i++) await run([put("a", String(i)), put("z", String(i))]);
    await allResolved();
    assert.equal(entryCount() - before, 2 * 10 + 2);
  });

  it("aborts the intents of a dead coordinator, and refuses its commit in a later term", async () => {
    const [tokens, { term }] = [await prepare(), await stores.leader(3)];
    await stores.restart(3);
    await allResolved();
    await assert.rejects(commit(tokens, term), { code: "PROPOSAL_DROPPED" });
    assert.deepEqual(await values(), [undefined, undefined]);
  });

  it("keeps the intents of an attempt that still waits for a later key", async () => {
    await prepare(get("i"), 2);
    const waiting = start([put("a", "1"), put("i", "1"), put("z", "1")]);
    await stores.time.until("a is locked", () => stores.replica(1, 1).intents.holders.has("a"));
    const running = { ...attempt, id: stores.replica(1, 1).intents.holders.get("a")! };
    const recovery = stores.engine(1).transactions.resolver.recover(running, new Set(["a"]));
    await assert.rejects(stores.time.finish(recovery), { code: "SERVER_BUSY" });
    await stores.time.finish(waiting);
    assert.deepEqual(await values(), ["1", "1"]);
  });

  it("aborts if the primary key's region splits before the commit", async () => {
    await prepare(get("a"));
    await stores.time.advance(700);
    const blocked = start([put("a", "1"), put("z", "1")]);
    await stores.split(3, "zz", 4);
    assert.equal(RheaError.from(await stores.time.finish(blocked)).code, "EPOCH_NOT_MATCH");
    assert.deepEqual(metric(3, "attempts_total"), Object.entries({ completed: 0, failed: 1 }));
    assert.deepEqual(await values(), [undefined, undefined]);
  });

  it("finishes a committed transaction after all stores restart @slow", async () => {
    await commit(await prepare());
    await stores.time.advance(500);
    await stores.restart(1, 2, 3);
    assert.deepEqual(await values(), ["1", "1"]);
    await allResolved();
  });

  it("carries intents and records through splits and merges @slow", async () => {
    await commit(await prepare());
    await stores.split(1, "0", 4);
    await stores.split(3, "x", 5);
    await stores.merge(2, 4);
    assert.deepEqual([...stores.replica(2, 2).intents.holders.keys()], ["a"]);
    await stores.verify(2);
    assert.equal(await stores.get(2, "a"), "1");
    await allResolved();
  });

  it("keeps a value's revision through splits and merges, and never uses it again @slow", async () => {
    const seen: number[] = [];
    const rewrite = async (regionId: number): Promise<void> => {
      const guard = seen.slice(-1).map((revision) => ({ ...get("a"), ops: TxnOp.TXN_CHECK_REVISION, revision }));
      const { applied, revision } = await stores.execute(regionId, { kind, entries: [...guard, put("a", "1")] });
      assert.ok(applied && revision > Math.max(0, ...seen));
      seen.push(revision);
    };
    for (let i = 0; i < 5; i++) await rewrite(1);
    await stores.split(1, "0", 4);
    await rewrite(4);
    await stores.merge(2, 4);
    await rewrite(2);
  });

  it("runs transactions at once that only check or get a common lowest and highest key @slow", async () => {
    await run([put("a", "1"), put("z", "1")]);
    const timeOf = async (count: number): Promise<number> => {
      await allResolved();
      const startMs = stores.time.clock.monotonicMs();
      const common = [check("a", "1"), get("b"), check("z", "1")];
      const all = Array.from({ length: count }, (_, at) => start([...common, put(`i${at}`, "1")]));
      for (const result of await stores.time.finish(Promise.all(all))) assert.ok("applied" in result && result.applied);
      return stores.time.clock.monotonicMs() - startMs;
    };
    const [oneMs, manyMs] = [await timeOf(1), await timeOf(32)];
    assert.ok(manyMs < 2 * oneMs, `${manyMs} ms for 32, ${oneMs} ms for one`);
    await allResolved();
  });

  it("does not write again through the intent of a late prepare", async () => {
    const tokens = await prepare();
    assert.deepEqual(await prepare(), tokens);
    await commit(tokens);
    const txn = { ...attempt, kind: TxnStepKind.TXN_RESOLVE, tokens };
    await stores.execute(1, { kind, entries: [{ key: fromLatin1("a") }], txn });
    await stores.put(1, "a", "later");
    await prepare();
    await allResolved();
    assert.deepEqual(await values(), ["later", "1"]);
  });

  it("makes follower reads and scans wait for an intent, but not stale reads or other keys", async () => {
    await commit(await prepare());
    const follower = stores.engine(2).region(1)!;
    const read = { kind: ReadKind.READ_GET, key: fromLatin1("a") };
    assert.equal((await stores.read(1, { ...read, stale: true })).exists, false);
    assert.equal(await stores.get(1, "b"), undefined);
    await assert.rejects(stores.time.finish(follower.read(read)), { code: "NOT_LEADER" });
    assert.equal((await stores.read(1, { kind: ReadKind.READ_SCAN })).entries.length, 1);
  });

  it("orders a range deletion after a committed intent", async () => {
    await commit(await prepare());
    await stores.execute(1, { kind: CommandKind.CMD_DELETE_RANGE, endKey: fromLatin1("h") });
    assert.deepEqual(await values(), [undefined, "1"]);
  });

  it("does not starve a scan under overlapping transactions @slow", async () => {
    const scan = { isDone: false };
    const writers = ["a", "b", "c", "d", "e"].map(async (key) => {
      while (!scan.isDone) await Promise.all([1, 2].map((n) => start([put(key, "1"), put(`z${key}${n}`, "1")])));
    });
    await stores.time.advance(100);
    const { entries } = await stores.time.finish((await stores.leader(1)).read({ kind: ReadKind.READ_SCAN }));
    scan.isDone = true;
    await stores.time.finish(Promise.all(writers));
    assert.equal(entries.length, 5);
  });

  it("finds a region that has no replica on the coordinator's store", async () => {
    await stores.at(1, (leader) => leader.removePeer(13));
    await stores.time.until("the replica is gone", () => stores.engine(3).region(1) === undefined, 60_000);
    await run([put("a", "1"), put("z", "1")]);
    await stores.lead(1, 2);
    await run([put("a", "2"), put("z", "2")]);
    assert.deepEqual(await values(), ["2", "2"]);
  });

  it("keeps a key locked and unswept while the primary key's region has no quorum @slow", async () => {
    await stores.at(3, (leader) => leader.removePeer(31));
    for (const key of ["a", "b"]) await stores.put(1, key, "old", { ttlMs: 1_000 });
    await prepare();
    stores.crash(3);
    await stores.time.advance(30_000);
    const stored = () => ["da", "db"].filter((key) => stores.kv(1).get(key) !== undefined);
    assert.deepEqual(stored(), ["da"]);
    assert.deepEqual([metric(1, "intents"), metric(1, "records")], [1, 0]);
    assert.ok(Number(metric(1, "oldest_seconds")) > 25);
    await stores.start(3);
    await stores.time.advance(20_000);
    assert.deepEqual(stored(), []);
  });
});
