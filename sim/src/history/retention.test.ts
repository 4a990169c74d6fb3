/** What history gives up, that it stays gone, and that a wrong clock destroys nothing. */
import assert from "node:assert/strict";
import { listPoints } from "@rhea/backup";
import { policyCallsOf } from "@rhea/proto";
import { claimPrefix } from "@rhea/operator";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { finishCall } from "../merges/merge-context.js";
import { contextOf, rowsOf, startWorld } from "./testing/one-store.js";
import { LIMIT_MS, backUp, restoreInto, start } from "./testing/world.js";

const DAY_MS = 86_400_000;
const HISTORY = { versions: 10, maxAgeMs: 30 * DAY_MS };
const UNKNOWN = { code: "HISTORY_UNAVAILABLE" };

describe("the versions of keys @slow", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("stay gone when a lowered limit is raised or removed at once", async () => {
    const { kv, finish, set, wait, values } = await startWorld({});
    for (const [at, lowered] of [{ maxAgeMs: 1_000 }, { versions: 2 }].entries())
      for (const history of [HISTORY, null]) {
        const key = `t/${at}/${history === null}`;
        await set({ history: HISTORY });
        for (const value of ["leaked", "old", "fresh"]) await finish(kv.put(key, value));
        await wait(2_000);
        await set({ history: { ...HISTORY, ...lowered } });
        await set({ history });
        await set({ history: HISTORY });
        assert.ok(!(await values(key)).includes("leaked"), key);
      }
  });

  it("are deleted after a policy is shortened or removed, and count as bytes until then", async () => {
    const { cluster, kv, finish, set, wait } = await startWorld({ history: HISTORY });
    const usage = async () => (await finish(kv.usage({ prefix: "t/", depth: 0, exact: true }))).entries[0]!;
    for (const letter of "abcd") await finish(kv.put("t/a", letter.repeat(10_000)));
    await wait(5_000);
    const { keys, bytes } = await usage();
    assert.deepEqual([keys, Math.floor(bytes / 10_000), contextOf(cluster).ranges.find("t/a")?.size.keys], [1, 4, 1]);
    await set({ history: { versions: 2, maxAgeMs: 40_000 } });
    await wait(3_000);
    assert.equal((await rowsOf(cluster)).length, 2);
    await set({});
    await wait(60_000);
    assert.deepEqual(await rowsOf(cluster), []);
  });

  it("keep a prefix from the next team until they are purged", async () => {
    const { cluster, kv, finish, set } = await startWorld({ history: HISTORY });
    const claim = () => finish(claimPrefix(kv, "t", "ifUnused", "kubernetes/2"));
    for (const value of ["secret", "other"]) await finish(kv.put("t/a", value));
    await finish(kv.delete("t/a"));
    await set({});
    assert.equal(await claim(), "used");
    await finish(kv.purgeHistory(["t/a"]));
    assert.deepEqual([await claim(), await rowsOf(cluster)], ["own", []]);
  });

  it("are not pushed out by writes that change nothing", async () => {
    const { kv, finish, values } = await startWorld({ history: { ...HISTORY, versions: 2 } });
    for (const ttlMs of [Infinity, 600_000]) {
      await finish(kv.put("t/a", "good"));
      for (let left = 3; left > 0; left--) await finish(kv.put("t/a", "bad", { ttlMs }));
      assert.deepEqual(await values("t/a"), ["bad", "good"]);
    }
  });

  it("lose a purged value that had expired but was not swept yet", async () => {
    const { kv, finish, wait, values } = await startWorld({ history: HISTORY });
    await finish(kv.put("t/a", "secret", { ttlMs: 1 }));
    await finish(kv.purgeHistory(["t/a"]));
    await wait(5_000);
    assert.deepEqual(await values("t/a"), [undefined, undefined]);
  });

  it("include a value whose TTL is from before the policy, so that a restore cannot lose it", async () => {
    const { cluster, kv, finish, set, wait } = await startWorld({});
    await finish(kv.put("t/a", "1", { ttlMs: 60_000 }));
    await set({ history: HISTORY });
    await wait(3_000);
    assert.deepEqual(await rowsOf(cluster), ["ht/a"]);
  });

  it("stay gone in a restore of an earlier point", async () => {
    const [source, target] = [await start(1, 1), await start(2, 2)];
    const finish = <T>(call: Promise<T>) => finishCall(source.cluster, LIMIT_MS, call);
    const policies = policyCallsOf(source.kv);
    const keys = ["t/kept", "t/purged", "u/offboarded", "v/aged"];
    for (const prefix of ["t/", "u/", "v/"]) await finish(policies.set({ prefix, name: "t", history: HISTORY }));
    for (const value of ["secret", "fresh"]) await finish(source.kv.putAll(keys.map((key) => ({ key, value }))));
    const repository = await backUp(source);
    const [{ id } = assert.fail()] = await listPoints(repository.store);
    await finish(policies.set({ prefix: "u/", name: "t" }));
    await finish(source.kv.purgeHistory(keys.slice(1, 3)));
    await finish(policies.set({ prefix: "v/", name: "t", history: { ...HISTORY, maxAgeMs: 1_000 } }));
    await source.cluster.queue.runUntil(source.cluster.queue.nowMs + 15_000);
    // The purged version itself is trimmed by then.
    for (let at = 0; at < HISTORY.versions; at++) await finish(source.kv.put("t/purged", `${at}`));
    await restoreInto(target, await backUp(source, repository), { id });
    const histories = await finishCall(
      target.cluster,
      LIMIT_MS,
      Promise.all(keys.map((key) => target.kv.history(key))),
    );
    assert.deepEqual(
      histories.map((versions) => versions.map(({ value }) => value?.toString())),
      [["fresh", "secret"], ["fresh", undefined], ["fresh"], ["fresh", undefined]],
    );
  });

  it("fit into a restore, also with a large value that had expired but was not swept yet", async () => {
    const [source, target] = [await start(1, 1), await start(2, 2)];
    const finish = <T>(call: Promise<T>) => finishCall(source.cluster, LIMIT_MS, call);
    await finish(policyCallsOf(source.kv).set({ prefix: "t/", name: "t", history: HISTORY }));
    for (const ttlMs of [Infinity, 1])
      await finish(source.kv.put("t/a", Buffer.alloc(5 << 20, String(ttlMs)), { ttlMs }));
    await restoreInto(target, await backUp(source));
    const versions = await finishCall(target.cluster, LIMIT_MS, target.kv.history("t/a"));
    assert.deepEqual(
      versions.map(({ value }) => value?.length),
      [undefined, 5 << 20, undefined],
    );
  });

  for (const days of [40, 1, -1, -400])
    it(`survive a clock that is off by ${days} days, and have true times afterwards`, async () => {
      const { cluster, env, kv, finish, wait, mark, values } = await startWorld({ history: HISTORY });
      const store = cluster.stores()[0]!;
      for (const value of ["1", "2"]) await finish(kv.put("t/a", value));
      const before = await mark();
      store.jumpWall(days * DAY_MS);
      await finish(kv.put("t/b", "wrong"));
      await wait(30_000);
      store.jumpWall(-days * DAY_MS);
      await mark();
      for (const key of ["t/a", "t/b"]) await finish(kv.put(key, "3"));
      const [{ time } = assert.fail()] = await finish(kv.history("t/b"));
      assert.ok(Math.abs(Number(time) - env.clock.wallMs()) < 10_000);
      assert.deepEqual(
        [await values("t/a"), await values("t/b")],
        [
          ["3", "2", "1"],
          ["3", "wrong"],
        ],
      );
      const past = async (at: Date) =>
        (await finish(Array.fromAsync(kv.scanAt(at, { prefix: "t/" })))).map(({ value }) => String(value));
      assert.deepEqual(await past(await mark()), ["3", "3"]);
      if (days > 0) await assert.rejects(past(before), UNKNOWN);
      if (days !== -1) assert.equal(String(await finish(kv.getAt("t/a", before))), "2");
    });
});
