import assert from "node:assert/strict";
import { KeyedQueue } from "@rhea/common";
import { CommandKind } from "@rhea/proto";
import { createFakeKv, type FakeKv } from "../testing/fake-kv.js";
import { bytes, open, put, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";

const CHILD = 20;

describe("range deletions", () => {
  it("of one user scan the engine one at a time, also in different regions", async () => {
    const [env, fast] = [createVirtualEnv(), createFakeKv()];
    const walks = { isSlow: false, now: 0, most: 0 };
    const kv: FakeKv = {
      ...fast,
      iterate: (range) => {
        const iterator = fast.iterate(range);
        if (!walks.isSlow) return iterator;
        const next = async (max: number) => {
          walks.most = Math.max(walks.most, ++walks.now);
          await new Promise<void>((resolve) => env.time.plan(100, resolve));
          walks.now--;
          return iterator.next(max);
        };
        return { next, close: () => iterator.close() };
      },
    };
    const { raft, engine, region } = await open({ kv, env, limits: { rangeRows: 10 } });
    await settled(env, region.split(bytes("m"), CHILD, [21]));
    raft.setLeader(CHILD, true);
    const child = engine.region(CHILD) ?? assert.fail("no child");
    walks.isSlow = true;
    const kind = CommandKind.CMD_DELETE_RANGE;
    const both = Promise.all([
      region.execute({ kind, key: bytes("a"), endKey: bytes("b") }),
      child.execute({ kind, key: bytes("x"), endKey: bytes("y") }),
    ]);
    await env.time.finish(both);
    assert.equal(walks.most, 1);
  });

  it("of a few small rows do not wait for the disk, and leave the same as the others", async () => {
    const outcomes = [];
    for (const [rangeRows, valueBytes] of [
      [3, 1],
      [2, 1],
      [3, 100_000],
    ] as const) {
      const subject = await open({ limits: { rangeRows } });
      const { env, kv, region, internal } = subject;
      for (const key of ["a", "b1", "b2", "b3", "c"]) await put(subject, key, "v".repeat(valueBytes));
      kv.hold();
      const answers: unknown[] = [];
      const deletion = { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("b"), endKey: bytes("c") };
      void region.execute(deletion).then((answer) => answers.push(answer));
      await env.time.settle();
      outcomes.push(answers.length > 0);
      kv.release();
      await env.time.settle();
      const left = await region.scanLocal(bytes(""), bytes(""), 10);
      assert.deepEqual([left.map(({ key }) => String(key)), internal.revision], [["a", "c"], 6]);
    }
    assert.deepEqual(outcomes, [true, false, false]);
  });

  it("wait for no other user's, and go on after one that failed", async () => {
    const deletions = new KeyedQueue<number>();
    void deletions.run(1, () => new Promise(() => undefined));
    const failed = deletions.run(2, () => Promise.reject(new Error("disk")));
    const next = deletions.run(2, () => Promise.resolve());
    await assert.rejects(failed, /disk/);
    await next;
  });
});
