/** Compares histories and rollbacks with a model, through splits, merges, kills, trimming and a restore. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { RheaClient } from "@rhea/client";
import { RheaError, sleep } from "@rhea/common";
import { policyCallsOf } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { finishCall } from "../merges/merge-context.js";
import { HistoryModel } from "./model.js";
import { LIMIT_MS, backUp, injectFault, restoreInto, settle, start, type World } from "./testing/world.js";

/** Stores' clocks are off by up to 5 s and drift, so the time of a step is this far from all writes. */
const PAUSE_MS = 9_000;
const [STEPS, VERSIONS] = [24, 5];
/** Some keys begin with others. */
const KEYS = ["a", "a\0", "a/1", "b", "c", "c/1", "c/2", "d", "e", "f"].map((name) => `t/${name}`);

const text = (value: Buffer | undefined) => value?.toString();
const orUnknown = <T>(call: Promise<T>) =>
  call.catch((error: unknown) => {
    assert.equal(RheaError.from(error).code, "HISTORY_UNAVAILABLE", String(error));
    return null;
  });

/** Makes one write of a random kind. */
async function write({ kv, cluster: { random }, env }: World, model: HistoryModel): Promise<void> {
  const [key, other, value] = [random.pick(KEYS), random.pick(KEYS), `v${random.int(1e6)}`];
  const both = [...new Set([key, other])];
  const expect = (call: Promise<unknown>, ...writes: [string, string | undefined][]) => {
    for (const [name, written] of writes) model.write(name, written);
    return call;
  };
  const each = (written: string | undefined, keys = both) =>
    keys.map((name): [string, string | undefined] => [name, written]);
  await random.pick([
    () => expect(kv.put(key, value), [key, value]),
    () => expect(Promise.all(both.map((name) => kv.put(name, value))), ...each(value)),
    () => expect(kv.putAll([key, other].map((name) => ({ key: name, value }))), ...each(value)),
    () => expect(kv.delete(key), [key, undefined]),
    () => expect(kv.merge(key, value), [key, [model.valueOf(key), value].filter(Boolean).join()]),
    () =>
      expect(
        kv.deleteRange({ prefix: key }),
        ...each(
          undefined,
          KEYS.filter((name) => name.startsWith(key)),
        ),
      ),
    () => expect(kv.atomic().put(other, value).delete(key).commit(), ...each(value, both.slice(1)), [key, undefined]),
    () => kv.atomic().check(other, "never").put(key, value).commit(),
    () => expect(kv.execute({ name: "set", version: 1, keys: both, args: value }), ...each(value)),
    async () => {
      await expect(kv.put(key, value, { ttlMs: 1_000 }), [key, value]);
      await kv.renew(key, { ttlMs: 1_500 });
      while (await kv.containsKey(key)) await sleep(env.scheduler, 300);
      model.write(key, undefined, "expire");
    },
    async () => {
      if (random.int(3) > 0) return;
      await kv.purgeHistory([key]);
      model.purge(key);
    },
  ])();
}

async function compare(kv: RheaClient, model: HistoryModel, times: readonly Date[]): Promise<void> {
  const listed = new Map(
    (await Array.fromAsync(kv.scanHistory({ prefix: "t/" }))).map((one) => [String(one.key), one]),
  );
  for (const key of KEYS) {
    const versions = listed.get(key)?.versions ?? [];
    const seen = versions.map(({ change, value, time }) => ({
      change,
      value: text(value),
      isRecorded: time !== undefined,
    }));
    assert.deepEqual(seen, model.versionsOf(key), `the versions of ${JSON.stringify(key)} in step ${model.step}`);
    for (const { change, author, time } of versions)
      assert.equal(author, time && change !== "expire" ? "anonymous" : undefined);
    if (versions[0]?.change === "put") assert.equal(versions[0].version, (await kv.getEntry(key))?.version);
    const past = await Promise.all(times.map((at) => orUnknown(kv.getAt(key, at).then(text))));
    assert.deepEqual(
      past,
      times.map((_, step) => model.valueAfter(key, step)),
      `the past of ${JSON.stringify(key)}`,
    );
  }
}

/** Returns whether history still knew the state after that step. */
async function rollBack(kv: RheaClient, model: HistoryModel, at: Date, step: number): Promise<boolean> {
  const wanted = KEYS.map((key) => model.valueAfter(key, step));
  const rollback = await orUnknown(kv.planRollback({ prefix: "t/", at }));
  assert.equal(rollback === null, wanted.includes(null));
  if (rollback === null) return false;
  await rollback.commit();
  assert.deepEqual((await kv.multiGet(KEYS)).map(text), wanted);
  for (const [index, key] of KEYS.entries())
    if (model.valueOf(key) !== wanted[index]) model.write(key, wanted[index] ?? undefined);
  return true;
}

async function runSteps(world: World, model: HistoryModel, times: Date[], count: number): Promise<void> {
  const { kv, cluster, env } = world;
  for (const end = times.length + count; times.length < end;) {
    model.step = times.length;
    cluster.later(0, 30, () => injectFault(cluster, KEYS));
    const step = times.length - 1 - cluster.random.int(3);
    if (times[step] !== undefined && cluster.random.int(3) === 0) await rollBack(kv, model, times[step], step);
    for (let left = cluster.random.int(4); left > 0; left--) await write(world, model);
    // Reads wait for the intents of the writes, whose versions then have the time of their commit.
    await sleep(env.scheduler, PAUSE_MS);
    times.push(new Date(env.clock.wallMs()));
    await sleep(env.scheduler, PAUSE_MS);
    if (times.length % 3 === 0) await compare(kv, model, times);
  }
}

async function runWorld(seed: number): Promise<void> {
  const [first, model, times] = [await start(seed, 1), new HistoryModel(VERSIONS), new Array<Date>()];
  const begin = async () => {
    for (const key of KEYS.slice(2, 7)) model.write(key, "old");
    await first.kv.putAll(KEYS.slice(2, 7).map((key) => ({ key, value: "old" })));
    await policyCallsOf(first.kv).set({
      prefix: "t/",
      name: "t",
      history: { versions: VERSIONS, maxAgeMs: 86_400_000 },
    });
    await runSteps(first, model, times, STEPS);
  };
  await finishCall(first.cluster, 3_000_000, begin());
  await settle(first);
  const second = await start(seed + 1, 2);
  await restoreInto(second, await backUp(first));
  const goOn = compare(second.kv, model, times).then(() => runSteps(second, model, times, STEPS / 4));
  await finishCall(second.cluster, 3_000_000, goOn);
  await settle(second);
}

describe("the history of keys in a simulated cluster @slow", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("gets no removed policy back from a restore in place that is resumed", async () => {
    const world = await start(1, 1);
    const [policies, name] = [policyCallsOf(world.kv), { prefix: "t/", name: "t" }];
    const finish = <T>(call: Promise<T>) => finishCall(world.cluster, LIMIT_MS, call);
    await finish(policies.set({ ...name, history: { versions: VERSIONS, maxAgeMs: 86_400_000 } }));
    await finish(world.kv.put("t/a", "1"));
    const repository = await backUp(world);
    await finish(policies.set(name));
    await restoreInto(world, repository, { isInterrupted: true });
    await restoreInto(world, repository);
    await world.cluster.queue.runUntil(world.cluster.queue.nowMs + 30_000);
    assert.ok(await finish(policies.has(name)));
  });

  it("agrees with a model through splits, merges, kills, trimming, rollbacks and a restore @long", async () => {
    const numRuns = Number(process.env["HISTORY_SEEDS"] ?? 2);
    await fc.assert(fc.property(fc.noBias(fc.nat()), runWorld), { numRuns, endOnFailure: true });
  });
});
