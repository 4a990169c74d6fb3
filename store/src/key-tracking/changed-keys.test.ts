import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ChangedKeys } from "./changed-keys.js";
import type { ChangedKey } from "./key-chunk.js";
import { TrackingBudget } from "./tracking-budget.js";

function listed(keys: ChangedKeys, since: number, revision: number): ChangedKey[] {
  return keys.history(revision).chunks.flatMap((chunk) => chunk.between(since, revision) ?? assert.fail("evicted"));
}

describe("changed keys", () => {
  it("are exact from the tracked revision on, whatever was evicted", async () => {
    const key = fc.oneof(
      fc.nat(700).map((length) => "d\xff".padEnd(length, "x")),
      fc.constant({ start: "da", end: "e" }),
    );
    const property = fc.property(
      fc.array(fc.array(key), { maxLength: 30, size: "max" }),
      fc.nat(20_000),
      (revisions, maxBytes) => {
        const keys = new ChangedKeys(new TrackingBudget(maxBytes));
        for (const [at, written] of revisions.entries()) {
          keys.begin(at + 1);
          for (const one of written) {
            if (typeof one === "string") keys.add(one);
            else keys.addRange(one);
          }
        }
        const { fromRevision, chunks } = keys.history(revisions.length);
        assert.ok(chunks.slice(0, -1).reduce((sum, { memoryBytes }) => sum + memoryBytes, 0) <= maxBytes);
        for (let since = fromRevision; since <= revisions.length; since++)
          assert.deepEqual(listed(keys, since, revisions.length), revisions.slice(since).flat());
      },
    );
    await fc.assert(property);
  });

  it("pass over revisions without keys, however many", () => {
    const keys = new ChangedKeys(new TrackingBudget());
    keys.begin(1)?.add("da");
    for (let revision = 2; revision < 70_000; revision++) keys.begin(revision);
    keys.begin(70_000)?.add("db");
    assert.deepEqual(listed(keys, 0, 70_000), ["da", "db"]);
    assert.deepEqual(listed(keys, 69_999, 70_000), ["db"]);
  });

  it("start over after a revision that was not announced", () => {
    const keys = new ChangedKeys(new TrackingBudget());
    keys.begin(1)?.add("da");
    keys.begin(3)?.add("db");
    assert.equal(keys.history(3).fromRevision, 2);
    assert.deepEqual(keys.history(4), { fromRevision: 4, chunks: [] });
  });

  it("of a rarely written region survive a busy neighbour", () => {
    const budget = new TrackingBudget(1_000);
    const [rare, busy] = [new ChangedKeys(budget), new ChangedKeys(budget)];
    rare.begin(1)?.add("da");
    for (let revision = 1; revision <= 1_000; revision++) busy.begin(revision)?.add("db");
    assert.ok(busy.history(1_000).fromRevision > 0);
    assert.deepEqual(listed(rare, 0, 1), ["da"]);
  });

  it("are tracked for a minute after the start, and ten after an agent's probe", () => {
    const budget = new TrackingBudget();
    const keys = new ChangedKeys(budget);
    for (const expected of [60, 600]) {
      let seconds = 0;
      for (; keys.begin(1) !== undefined; seconds++) budget.tick();
      assert.equal(seconds, expected);
      budget.renew();
    }
  });
});
