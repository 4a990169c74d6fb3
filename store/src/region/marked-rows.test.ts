import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { ReadKind, FEATURE_LEVEL, CommandKind } from "@rhea/proto";
import type { FakeKv } from "../testing/fake-kv.js";
import { openAtLevel, put, sendSnapshot, settled } from "../testing/test-engine.js";

/** Counts the steps that change rows of users, and names those without a new turn marker: nobody would miss them. */
function watchSteps(kv: FakeKv): { changes: number; readonly unmarked: string[] } {
  const seen = { changes: 0, unmarked: [] as string[] };
  const look = async () => {
    const rows = await kv.iterate({ start: "", end: "" }).next(10_000);
    const named = (prefix: string): string => rows.flatMap(({ key }) => (key.startsWith(prefix) ? [key] : [])).join();
    return { users: named("d"), markers: named("Lm") };
  };
  const watched =
    <A extends unknown[]>(name: string, run: (...given: A) => Promise<void>) =>
    async (...given: A): Promise<void> => {
      const before = await look();
      await run(...given);
      const after = await look();
      if (before.users === after.users) return;
      seen.changes++;
      if (before.markers === after.markers) seen.unmarked.push(name);
    };
  kv.write = watched("write", kv.write.bind(kv));
  kv.clearRange = watched("clearRange", kv.clearRange.bind(kv));
  return seen;
}

describe("rows that come or go many at a time", () => {
  it("do so in batches that are missed when the engine loses one", async () => {
    const [source, subject] = [await openAtLevel(FEATURE_LEVEL), await openAtLevel(FEATURE_LEVEL)];
    for (let i = 0; i < 5; i++) await put(source, "new", "1"); // more entries than the subject will apply
    const land = await sendSnapshot(source.internal, subject);
    for (const key of ["a", "b"]) await put(subject, key, "1");
    const { env, region, internal, kv } = subject;
    await env.time.settle();
    // Rows are deleted one by one only for a watcher.
    await settled(env, region.read({ kind: ReadKind.READ_CHANGES, changes: {} }));
    const seen = watchSteps(kv);
    const range = { key: fromLatin1("a"), endKey: fromLatin1("b") };
    await settled(env, region.execute({ kind: CommandKind.CMD_DELETE_RANGE, ...range }));
    assert.deepEqual([kv.get("da"), seen.changes], [undefined, 1]);
    await land(internal);
    assert.deepEqual([kv.get("db"), kv.get("dnew") !== undefined, seen.changes], [undefined, true, 3]);
    assert.deepEqual(seen.unmarked, []);
  });
});
