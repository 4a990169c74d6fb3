import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { Batcher, type Batch } from "./batcher.js";

describe("batches", () => {
  let time: VirtualTime;
  let batcher: Batcher;
  beforeEach(() => {
    time = new VirtualTime();
    batcher = new Batcher(time.scheduler);
  });

  /** Schedules a region's task that begins a round of so many operations. */
  function ask(operations: number, of = batcher) {
    const task = {
      ranAt: [] as number[],
      batch: undefined as Batch | undefined,
      runBatch: (): void => {
        task.ranAt.push(time.nowMs);
        task.batch = of.beginRound(operations);
      },
    };
    of.schedule(task);
    return task;
  }

  it("batch a keyspace's writes apart from other tenants'", async () => {
    const [busy, quiet] = [batcher.forKeyspace(), batcher.forKeyspace()];
    ask(1_000);
    ask(64, busy);
    ask(1, quiet);
    await time.settle();
    const next = [ask(1, busy), ask(1, quiet)];
    await time.advance(100);
    assert.deepEqual(
      next.map(({ ranAt }) => ranAt),
      [[20], [0]],
    );
  });

  it("hold a keyspace's writes during the store's pause", async () => {
    const task = ask(1, batcher.forKeyspace());
    time.plan(30, batcher.pause());
    await time.advance(100);
    assert.deepEqual(task.ranAt, [30]);
  });

  it("run a task at the end of the turn, once however often it was asked for", async () => {
    const task = ask(1);
    batcher.schedule(task);
    assert.deepEqual(task.ranAt, []);
    await time.advance(100);
    assert.deepEqual(task.ranAt, [0]);
  });

  for (const [rounds, waitMs] of [
    [[1], 0],
    [[9], 0],
    [[10], 1],
    [[100], 5],
    [[1, 1, 1, 1], 2],
    [[100_000], 10],
  ] as const) {
    it(`wait ${waitMs} ms for rounds of ${rounds.join(", ")} operations that never end`, async () => {
      for (const operations of rounds) ask(operations);
      await time.settle();
      const next = ask(1);
      await time.advance(100);
      assert.deepEqual(next.ranAt, [waitMs]);
    });
  }

  it("gather until the last round of the batch before has ended", async () => {
    const before = [ask(500), ask(500)];
    const gathered = [];
    for (const task of before) {
      await time.advance(1);
      gathered.push(ask(1));
      task.batch?.endRound();
    }
    await time.advance(100);
    assert.deepEqual(
      gathered.map(({ ranAt }) => ranAt),
      [[2], [2]],
    );
  });

  it("do not wait for a round that ended in the turn in which it began", async () => {
    batcher.schedule({ runBatch: () => batcher.beginRound(500).endRound() });
    await time.settle();
    const next = ask(1);
    await time.settle();
    assert.deepEqual(next.ranAt, [0]);
  });

  it("forget the cost of a batch that is over", async () => {
    ask(500);
    await time.advance(10);
    for (let i = 0; i < 20; i++) {
      const next = ask(1);
      await time.settle();
      assert.deepEqual(next.ranAt, [10]);
    }
  });

  it("take no notice of a round of an older batch that ends late", async () => {
    const old = ask(500);
    await time.advance(10);
    const newer = ask(500);
    await time.settle();
    const next = ask(1);
    old.batch?.endRound();
    await time.advance(3);
    newer.batch?.endRound();
    await time.advance(100);
    assert.deepEqual(next.ranAt, [13]);
  });
});
