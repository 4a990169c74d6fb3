import assert from "node:assert/strict";
import { TransactionMethods, TxnStepKind } from "@rhea/proto";
import { INTENTS } from "../format/keys.js";
import { TransactionLoad } from "../testing/transaction-load.js";
import type { VirtualStores } from "../testing/virtual-stores.js";
import { BATCH_BYTES } from "./step-stream.js";

describe("the work of independent transactions", function () {
  this.timeout(60_000);
  let load: TransactionLoad;
  let stores: VirtualStores;

  beforeEach(async () => {
    load = await new TransactionLoad().begin();
    ({ stores } = load);
  });

  const sent = (kind: TxnStepKind) => load.batches.flat().filter((each) => each === kind).length;
  const calls = ({ path }: { path: string }) => stores.unaryCalls.get(path) ?? 0;
  const entries = () => [1, 2, 3].reduce((sum, id) => sum + stores.replica(id, id).appliedIndex, 0);

  it("takes as many messages and log entries for 50 transactions as for one", async () => {
    const before = entries();
    assert.deepEqual(await stores.time.finish(load.burst(50)), []);
    await load.allResolved();
    assert.deepEqual([load.batches.length, calls(TransactionMethods.Step), entries() - before], [4, 0, 6]);
  });

  it("does not ask the engine for intents that do not exist", async () => {
    const asked: string[] = [];
    for (const id of [1, 2, 3]) {
      const { kv } = stores.replica(id, id).context;
      const get = kv.get.bind(kv);
      kv.prefetch = (keys) => void asked.push(...keys);
      kv.get = (key) => {
        asked.push(key);
        return get(key);
      };
    }
    await load.lock("a");
    assert.equal(stores.replica(1, 1).intents.holders.get("a"), "orphan");
    assert.ok(!asked.includes(`${INTENTS}a`));
  });

  it("admits the next attempts before the records of earlier ones are deleted", async () => {
    const burst = load.burst(100);
    const { intents, context } = stores.replica(3, 3);
    await stores.time.until("the first commits", () => intents.records.size > 0);
    const resume = context.writeBatcher.pause();
    assert.ok(sent(TxnStepKind.TXN_PREPARE) < 200);
    await stores.time.advance(200);
    assert.equal(sent(TxnStepKind.TXN_PREPARE), 200);
    resume();
    assert.deepEqual(await stores.time.finish(burst), []);
  });

  it("answers the other steps of a batch while one waits for an intent", async () => {
    await load.lock("a");
    const [blocked, free] = [load.write(["a", "x"]), load.write(["b", "y"])];
    assert.equal(await stores.time.finish(free, 100), undefined);
    assert.equal(load.batches[0]?.length, 2);
    assert.equal(stores.replica(1, 1).intents.holders.get("a"), "orphan");
    await stores.time.finish(blocked);
  });

  it("gives a large step a call of its own", async () => {
    assert.equal(await stores.time.finish(load.write(["a", "z"], "v".repeat(BATCH_BYTES))), undefined);
    assert.deepEqual([sent(TxnStepKind.TXN_PREPARE), calls(TransactionMethods.Step)], [0, 1]);
  });

  it("replaces a silent stream, with one search for the leader", async () => {
    stores.net.sim.intercept = (path, _from, _to, bytes) =>
      path === TransactionMethods.Steps.path && load.batches.length === 1 ? undefined : bytes;
    assert.deepEqual(await stores.time.finish(load.burst(50)), []);
    assert.equal(calls(TransactionMethods.Locate), 2, "one call to each other store");
  });

  it("runs a bounded part of a flood at once, and repeats no step @slow", async () => {
    const flood = load.burst(1_000);
    const { counts } = stores.engine(3).transactions;
    let mostIntents = 0;
    await stores.time.until("the end of the flood", () => {
      mostIntents = Math.max(mostIntents, stores.replica(1, 1).intents.holders.size);
      return counts.completed + counts.failed === 1_000;
    });
    await load.allResolved();
    assert.deepEqual([await flood, mostIntents, load.batches.flat().length], [[], 256, 4 * 1_000]);
  });

  it("does not repeat a cleanup that is still running", async () => {
    await stores.time.finish(load.write(["a", "z"]));
    for (let tick = 0; tick < 2; tick++) stores.engine(3).transactions.resolver.tick([stores.replica(3, 3)]);
    await load.allResolved();
    assert.equal(sent(TxnStepKind.TXN_RESOLVE), 1);
  });

  it("asks about a slow attempt at most once a second", async () => {
    const resume = stores.replica(3, 3).context.writeBatcher.pause();
    const slow = load.write(["a", "z"]);
    await stores.time.advance(4_000);
    assert.equal(sent(TxnStepKind.TXN_QUERY), 3);
    resume();
    assert.equal(await stores.time.finish(slow), undefined);
  });

  it("commits beside a flood that waits for an unreachable store @slow", async () => {
    stores.isolate(1);
    void load.burst(600, ["a", "z"]);
    assert.deepEqual(await stores.time.finish(load.burst(10, ["i", "y"]), 100), []);
  });
});
