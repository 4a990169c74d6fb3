import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { createRandom } from "@rhea/testkit";
import { makeTimedSimulation, type TimedSimulation } from "./testing/timed-simulation.js";

const KEYS = ["a", "b", "c", "d"];
const FOUR_REGIONS = KEYS.slice(1);

/** Adds 1 to two keys, and says whether it committed. */
type Increment = (kv: RheaClient, x: string, y: string) => Promise<boolean>;
const plusOne = (value: Buffer | undefined): string => String(Number(value ?? 0) + 1);

const interactive: Increment = (kv, x, y) =>
  kv.transaction(async (tx) => {
    tx.put(x, plusOne(await tx.get(x)));
    tx.put(y, plusOne(await tx.get(y)));
    return true;
  });

const checked: Increment = async (kv, x, y) => {
  const [first, second] = (await kv.atomic().get(x).get(y).commit()).values;
  return (await kv.atomic().check(x, first).check(y, second).put(x, plusOne(first)).put(y, plusOne(second)).commit())
    .ok;
};

/** Fails on any error or lost update. */
async function drive(
  { time, connect }: TimedSimulation,
  increment: Increment,
  writers: number,
  clientCount: number,
  durationMs: number,
) {
  const clients = Array.from({ length: clientCount }, connect);
  const [rng, beginMs] = [createRandom(1), time.nowMs];
  const write = async (_: unknown, writer: number): Promise<number> => {
    let commits = 0;
    while (time.nowMs < beginMs + durationMs) {
      const first = rng.int(4);
      if (await increment(clients[writer % clientCount]!, KEYS[first]!, KEYS[(first + 1 + rng.int(3)) % 4]!)) commits++;
    }
    return commits;
  };
  const counts = await time.finish(Promise.all(Array.from({ length: writers }, write)));
  const total = counts.reduce((sum, count) => sum + count);
  const perSecond = (1_000 * total) / (time.nowMs - beginMs);
  const values = await time.finish(clients[0]!.multiGet(KEYS));
  assert.equal(
    values.reduce((sum, value) => sum + Number(value ?? 0), 0),
    2 * total,
  );
  return { perSecond, fewest: Math.min(...counts), most: Math.max(...counts) };
}

describe("writers that contend for four keys", function () {
  this.timeout(600_000);

  for (const [writers, clients, durationMs, tag] of [
    [12, 12, 400, "@slow"],
    [128, 1, 1_000, "@long"],
    [128, 128, 1_000, "@long"],
  ] as const)
    it(`take turns through transaction(), on four regions at 0.3 of one region's rate (${writers} on ${clients} clients) ${tag}`, async () => {
      const one = await drive(await makeTimedSimulation([]), interactive, writers, clients, durationMs);
      const four = await drive(await makeTimedSimulation(FOUR_REGIONS), interactive, writers, clients, durationMs);
      assert.ok(four.perSecond >= 0.3 * one.perSecond, `${four.perSecond} against ${one.perSecond} per second`);
      for (const { fewest, most } of [one, four]) assert.ok(fewest >= 1 && most <= fewest + 2, `${fewest} to ${most}`);
    });

  it("keep a quarter of a single writer's rate if they retry failed checks at once @slow", async () => {
    const alone = await drive(await makeTimedSimulation(FOUR_REGIONS), checked, 1, 1, 300);
    const many = await drive(await makeTimedSimulation(FOUR_REGIONS), checked, 128, 1, 300);
    assert.ok(many.perSecond >= alone.perSecond / 4, `${many.perSecond} against ${alone.perSecond} per second`);
  });

  it("get no error from a cluster so slow that attempts seem stalled @slow", async () => {
    const { perSecond } = await drive(await makeTimedSimulation(FOUR_REGIONS, 50), checked, 128, 1, 3_000);
    assert.ok(perSecond > 0.25, `${perSecond} per second`);
  });

  it("keep their turns through splits and a change of leader @slow", async () => {
    const sim = await makeTimedSimulation([]);
    const order: number[] = [];
    const calls: Promise<unknown>[] = [];
    for (let writer = 0; writer < 64; writer++) {
      calls.push(interactive(sim.connect(), "a", "d").then(() => order.push(writer)));
      await sim.time.advance(1);
    }
    await sim.stores.split(10, "c", 11, 2);
    await sim.stores.elect(10, 3);
    assert.ok(order.length < 48);
    await sim.time.finish(Promise.all(calls), 4_000);
    assert.deepEqual(
      order.slice(-12),
      order.slice(-12).sort((a, b) => a - b),
    );
    assert.deepEqual((await sim.time.finish(sim.connect().multiGet(["a", "d"]))).map(String), ["64", "64"]);
  });
});

describe("back-to-back transactions on the same keys of two regions", () => {
  it("wait neither for the previous resolve nor for its forget @slow", async () => {
    const { time, connect } = await makeTimedSimulation(["m"]);
    const kv = connect();
    const latencyOf = async (call: () => Promise<unknown>): Promise<number> => {
      await time.finish(call());
      const beginMs = time.nowMs;
      for (let i = 0; i < 10; i++) await time.finish(call());
      return (time.nowMs - beginMs) / 10;
    };
    const putMs = await latencyOf(() => kv.put("a", "1"));
    const transactionMs = await latencyOf(() => kv.atomic().put("a", "1").put("z", "1").commit());
    assert.ok(transactionMs <= 2.05 * putMs, `${transactionMs} against ${putMs} ms`);
  });
});
