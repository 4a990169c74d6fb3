import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { createFakeKv, type FakeKv } from "../testing/fake-kv.js";
import { bytes, open, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { RangeDeletions } from "./range-deletions.js";

const CHILD = 20;

describe("range deletions", () => {
  it("of one user walk the engine one at a time, also in different regions", async () => {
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
    const { raft, engine, region } = await open({ kv, env });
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

  it("wait for no other user's, and go on after one that failed", async () => {
    const deletions = new RangeDeletions();
    void deletions.inLine(1, () => new Promise(() => undefined));
    const failed = deletions.inLine(2, () => Promise.reject(new Error("disk")));
    const next = deletions.inLine(2, () => Promise.resolve());
    await assert.rejects(failed, /disk/);
    await next;
  });
});
