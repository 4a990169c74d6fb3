import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fromLatin1 } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { CommandKind } from "@rhea/proto";
import type { SnapshotFiles } from "@rhea/raft";
import type { FakeKv } from "../testing/fake-kv.js";
import { openAtLevel, settled } from "../testing/test-engine.js";
import { loadSnapshot } from "./snapshot-load.js";
import { saveSnapshot } from "./snapshot-save.js";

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
  const folder = mkdtempSync(join(tmpdir(), "rhea-marked-"));
  after(() => {
    rmSync(folder, { recursive: true });
  });

  it("do so in batches that are missed when the engine loses one", async () => {
    const [source, subject] = [await openAtLevel(2, nodeDisk), await openAtLevel(2, nodeDisk)];
    const put = ({ env, region }: typeof source, key: string) =>
      settled(env, region.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1(key), value: fromLatin1("1") }));
    await put(source, "new");
    const saved = await saveSnapshot(source.internal, folder);
    for (const key of ["a", "b"]) await put(subject, key);
    const { env, region, internal, kv } = subject;
    await env.time.settle();
    const seen = watchSteps(kv);
    const range = { key: fromLatin1("a"), endKey: fromLatin1("b") };
    await settled(env, region.execute({ kind: CommandKind.CMD_DELETE_RANGE, ...range }));
    assert.deepEqual([kv.get("da"), seen.changes], [undefined, 1]);
    await loadSnapshot(internal, { directory: folder } as SnapshotFiles, saved);
    assert.deepEqual([kv.get("db"), kv.get("dnew") !== undefined, seen.changes], [undefined, true, 3]);
    assert.deepEqual(seen.unmarked, []);
  });
});
