import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { ReadOptions, RheaClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import {
  checkLinearizable,
  createHistory,
  registerModel,
  type RegisterOp,
  type RegisterResult,
} from "@rhea/linearizability";
import { createRandom } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

const KEYS = ["a", "h", "p", "x"];
/** Each has a client of its own: one that has given up on a replica would keep the others away from it. */
const READERS: readonly ReadOptions[] = [
  { readFrom: "any" },
  { readFrom: "any" },
  { readFrom: "nearest" },
  { readFrom: "any", maxStalenessMs: 400 },
  { readFrom: "any", maxStalenessMs: 800 },
  { readFrom: "nearest", maxStalenessMs: 300 },
  { readFrom: "leader", maxStalenessMs: 100 },
];

/**
 * Four stores, one with learners, under cuts, moves of leaders and splits. Each key has one writer, which counts up.
 */
class Run {
  /** Bounded reads that lacked an acknowledged write. */
  behind = 0;
  readonly tooOld: string[] = [];
  readonly history;
  readonly #sim;
  readonly #random;
  /** By key: when each number was acknowledged. */
  readonly #acknowledgedMs = new Map(KEYS.map((key) => [key, [] as number[]]));
  #isOver = false;

  constructor(sim: Awaited<ReturnType<typeof makeSimulation>>, seed: number) {
    this.#sim = sim;
    this.#random = createRandom(seed);
    this.history = createHistory<RegisterOp, RegisterResult>(sim.time.clock);
  }

  async play(): Promise<void> {
    const { stores, time } = this.#sim;
    const writers = KEYS.map((key) => this.#repeat(250, () => this.#write(key)));
    const readers = READERS.map((options) => {
      const client = this.#sim.makeClient();
      return this.#repeat(120, () => this.#read(client, options));
    });
    const work = Promise.all([...writers, ...readers]);
    work.catch(() => undefined); // seen below
    const splits = [
      [10, "g", 20],
      [11, "t", 21],
    ] as const;
    for (let round = 0; round < 4; round++) {
      await time.advance(this.#random.between(200, 600));
      await this.#disturb(splits[round - 1]);
      stores.reconnect();
      await time.advance(1_500);
    }
    this.#isOver = true;
    await time.finish(work);
  }

  async #disturb(split: readonly [number, string, number] | undefined): Promise<void> {
    const { stores, time } = this.#sim;
    const random = this.#random;
    await stores.elect(random.between(10, 11), random.between(1, 3));
    if (split !== undefined) {
      // The learner misses it, and goes on taking the child's keys for the parent's.
      stores.cutOff(4);
      await stores.split(...split, random.between(1, 3));
    }
    stores.cutOff(random.between(1, 4), random.chance(0.6));
    await time.advance(random.between(100, 2_500));
  }

  async #repeat(mostPauseMs: number, step: () => Promise<void>): Promise<void> {
    while (!this.#isOver) {
      await step();
      await sleep(this.#sim.time.scheduler, this.#random.between(1, mostPauseMs));
    }
  }

  async #write(key: string): Promise<void> {
    const { client, time } = this.#sim;
    const times = this.#acknowledgedMs.get(key) ?? assert.fail();
    const value = `${times.length}`;
    const id = this.history.invoke("writer", { kind: "put", key, value });
    await client.put(key, value, { timeoutMs: 60_000 });
    this.history.complete(id, null);
    times.push(time.nowMs);
  }

  async #read(client: RheaClient, options: ReadOptions): Promise<void> {
    const key = this.#random.pick(KEYS);
    const { maxStalenessMs } = options;
    if (maxStalenessMs === undefined) {
      const id = this.history.invoke("reader", { kind: "get", key });
      this.history.complete(id, await this.#get(client, key, options));
      return;
    }
    const calledMs = this.#sim.time.nowMs;
    const value = await this.#get(client, key, options);
    const missedMs = this.#acknowledgedMs.get(key)?.[Number(value ?? -1) + 1] ?? Infinity;
    if (missedMs < calledMs) this.behind++;
    if (missedMs < calledMs - maxStalenessMs)
      this.tooOld.push(`${key} at ${calledMs} lacks a write of ${missedMs}, though the bound is ${maxStalenessMs} ms`);
  }

  /** Every read must succeed: a quorum is never away for long. */
  async #get(client: RheaClient, key: string, options: ReadOptions): Promise<string | null> {
    const read = this.#random.pick([
      () => client.get(key, options),
      async () => (await client.multiGet(KEYS, options))[KEYS.indexOf(key)],
      async () => (await client.scan(options)).find((entry) => entry.key.toString() === key)?.value,
    ]);
    return (await read())?.toString() ?? null;
  }
}

describe("reads from replicas under cuts, changes of leaders and splits", () => {
  it("are linearizable, or no older than their bound @slow", async () => {
    let [behind, atLearner] = [0, 0];
    const holds = async (seed: number): Promise<void> => {
      const sim = await makeSimulation(["m"], {}, 4);
      const { proxy, stores } = sim;
      for (const regionId of [10, 11]) await stores.addLearner(regionId, 4);
      for (const storeId of stores.ids) proxy.distanceMs.set(storeId, 1 + ((seed + storeId) % 4) * 3);
      const run = new Run(sim, seed);
      await run.play();
      assert.deepEqual(run.tooOld, []);
      const verdict = checkLinearizable(run.history, registerModel);
      assert.ok(verdict.ok, verdict.ok ? "" : verdict.witness);
      behind += run.behind;
      atLearner += proxy.seen.filter(({ storeId, command }) => storeId === 4 && command === undefined).length;
    };
    await fc.assert(fc.property(fc.noShrink(fc.nat()), holds), { numRuns: 2 });
    assert.ok(behind > 0 && atLearner > 0, `nothing was tested: ${behind} stale answers, ${atLearner} at the learner`);
  }).timeout(120_000);
});
