/** History that was written at feature level 14, with all versions of a key in one row. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import type { RheaClient } from "@rhea/client";
import { policyCallsOf } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { finishCall } from "../merges/merge-context.js";
import { rowsOf } from "./testing/one-store.js";
import { LIMIT_MS, backUp, restoreInto, settle, start, type World } from "./testing/world.js";

const finish = <T>({ cluster }: World, call: Promise<T>) => finishCall(cluster, LIMIT_MS, call);
const wait = ({ cluster: { queue } }: World, ms: number) => queue.runUntil(queue.nowMs + ms);
const listed = (kv: RheaClient) => Array.fromAsync(kv.scanHistory({ prefix: "t/" }));

/** Makes the stores propose at level 14, and returns the function that ends it. */
function proposeAtLevel14({ cluster }: World): () => void {
  const levels = cluster
    .stores()
    .flatMap(({ engine }) => [...engine!.internals()].slice(0, 1))
    .map(({ context }) => mock.getter(context, "featureLevel", () => 14));
  return () => {
    for (const level of levels) level.mock.restore();
  };
}

describe("history of level 14 @slow", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("keeps every version when a new leader writes before it knows of level 15", async () => {
    const world = await start(1, 1);
    const { kv } = world;
    await finish(
      world,
      policyCallsOf(kv).set({ prefix: "t/", name: "t", history: { versions: 9, maxAgeMs: 86_400_000 } }),
    );
    for (const value of ["1", "2", "3"]) await finish(world, kv.put("t/a", value));
    const raiseLevel = proposeAtLevel14(world);
    await finish(world, kv.put("t/a", "4"));
    raiseLevel();
    await finish(world, kv.put("t/a", "5"));
    const versions = await finish(world, kv.history("t/a"));
    assert.deepEqual(
      versions.map(({ value }) => String(value)),
      ["5", "4", "3", "2", "1"],
    );
  });

  it("keeps every version when it is converted, and when it is restored", async () => {
    const [source, target] = [await start(1, 1), await start(2, 2)];
    const { cluster, kv, env } = source;
    const raiseLevel = proposeAtLevel14(source);
    await finish(source, kv.put("t/a", "before"));
    await finish(
      source,
      policyCallsOf(kv).set({ prefix: "t/", name: "t", history: { versions: 5, maxAgeMs: 86_400_000 } }),
    );
    for (const value of ["1", "2"])
      await finish(source, kv.putAll(["t/a", "t/b", "t/c"].map((key) => ({ key, value }))));
    await wait(source, 6_000);
    const at = new Date(env.clock.wallMs());
    await wait(source, 6_000);
    await finish(source, kv.delete("t/b"));
    await finish(source, kv.purgeHistory(["t/c"]));
    const [before, repository] = [await finish(source, listed(kv)), await backUp(source)];
    const holder = {
      ...cluster,
      stores: () => cluster.stores().filter(({ engine }) => [...engine!.internals()].length > 0),
    };
    assert.deepEqual(await rowsOf(holder), ["ht/a", "ht/b", "ht/c"]);

    raiseLevel();
    await wait(source, 3_000);
    assert.equal((await rowsOf(holder)).length, 8);
    assert.deepEqual(await finish(source, listed(kv)), before);
    await restoreInto(target, repository);
    await wait(target, 3_000);
    const withoutVersions = (all: typeof before) =>
      all.map(({ versions }) => versions.map((each) => ({ ...each, version: 0 })));
    assert.deepEqual(withoutVersions(await finish(target, listed(target.kv))), withoutVersions(before));
    for (const world of [source, target]) {
      const past = await finish(world, Array.fromAsync(world.kv.scanAt(at, { prefix: "t/" })));
      assert.deepEqual(
        past.map(({ value }) => String(value)),
        ["2", "2", "2"],
      );
      await settle(world);
    }
  });
});
