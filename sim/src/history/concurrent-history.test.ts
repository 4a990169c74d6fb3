/** Checks history under concurrent writers, with wrong clocks, kills, splits, merges and a restore. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { KEY_HISTORY_LIMITS, KeyHistoryWorkload } from "@rhea/linearizability";
import { policyCallsOf } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { finishCall, splitAt } from "../merges/merge-context.js";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { processEnvironment } from "../world/process-environment.js";
import { LIMIT_MS, backUp, injectFault, restoreInto, settle, start, type World } from "./testing/world.js";

const [WRITERS, READERS] = [4, 3];
/** More than the stores' clocks are off at their start. */
const SKEW_MS = 6_000;
const DAY_MS = 86_400_000;

/**
 * Sets a store's clock wrong, by seconds or by days, and corrects it later. A new policy would believe a clock that is
 * only one day behind.
 */
function disturbClock({ cluster }: World, isGross: boolean): void {
  const { random, stores, later } = cluster;
  const store = random.pick(stores());
  const { engine } = store;
  const deltaMs = isGross ? random.pick([DAY_MS, -3 * DAY_MS, 90_000, -90_000]) : random.between(-3_000, 3_000);
  store.jumpWall(deltaMs);
  // A restart corrects it too.
  later(500, 3_000, () => store.jumpWall(store.engine === engine ? -deltaMs : 0));
}

/**
 * `isGross`: towards the end, clocks are wrong by minutes or days. Nobody reads then, because a correction returns to
 * times that may have been read.
 */
interface Load {
  readonly forMs: number;
  readonly isGross: boolean;
}

/** Runs the clients and the faults for a time, and then `atEnd` while the clients are still running. */
async function runLoad(
  world: World,
  workload: KeyHistoryWorkload,
  { forMs, isGross }: Load,
  atEnd?: () => Promise<void>,
) {
  const { cluster } = world;
  const { queue, random } = cluster;
  const endMs = queue.nowMs + forMs;
  const mayBeGross = (): boolean => isGross && queue.nowMs > endMs - forMs / 3;
  const ending = new AbortController();
  const callers = Array.from({ length: WRITERS + READERS }, async (_, at) => {
    const env = processEnvironment(cluster, `caller${at}`);
    const kv = createClient({ pd: cluster.pd, timeoutMs: 20_000 }, env);
    while (!ending.signal.aborted) {
      if (at < WRITERS) await workload.write(kv);
      else if (!mayBeGross()) await workload.read(kv);
      await sleep(env.scheduler, random.between(0, 200));
    }
    await kv.close();
  });
  while (queue.nowMs < endMs) {
    await queue.runUntil(queue.nowMs + random.between(500, 3_000));
    if (random.chance(0.3)) disturbClock(world, mayBeGross());
    else injectFault(cluster, workload.splitKeys, 2_000);
  }
  cluster.heal();
  await queue.runUntil(queue.nowMs + 3_000);
  await atEnd?.();
  ending.abort();
  await finishCall(cluster, LIMIT_MS, Promise.all(callers));
  await settle(world);
  assert.deepEqual((await finishCall(cluster, LIMIT_MS, workload.check(world.kv))).slice(0, 5), []);
}

async function runWorld(seed: number, isGross: boolean): Promise<void> {
  const first = await start(seed, 1);
  const { cluster, kv } = first;
  let { env } = first;
  const clock = { ...env.clock, wallMs: () => env.clock.wallMs() };
  const workload = new KeyHistoryWorkload({ prefix: "t/", clock, choose: (bound) => cluster.random.int(bound) });
  await finishCall(cluster, LIMIT_MS, policyCallsOf(kv).set({ prefix: "t/", name: "t", history: KEY_HISTORY_LIMITS }));
  for (const key of ["t/c/", "t/f/"]) await splitAt(cluster, key);
  for (let left = 4; left > 0; left--) ADMIN_FAULTS.transfer(cluster);
  await cluster.queue.runUntil(cluster.queue.nowMs + SKEW_MS);
  const second = await start(seed + 1, 2);
  let onRestored = (): void => undefined;
  await runLoad(first, workload, { forMs: 15_000, isGross }, async () => {
    onRestored = workload.beginBackup();
    await restoreInto(second, await backUp(first));
  });
  onRestored();
  ({ env } = second);
  await runLoad(second, workload, { forMs: 4_000, isGross });
  const { read = 0, transaction = 0 } = workload.counts;
  assert.ok(read > 0 && transaction > 0, JSON.stringify(workload.counts));
}

describe("the history of keys under concurrent writers", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);
  const run = async (numRuns: number, isGross: boolean) => {
    await fc.assert(fc.property(fc.noBias(fc.nat()), fc.constant(isGross), runWorld), { numRuns, endOnFailure: true });
  };

  it("loses no version and tears no transaction @slow", () => run(Number(process.env["HISTORY_SEEDS"] ?? 2), false));
  it("holds with clocks that are wrong by days @long", () => run(Number(process.env["HISTORY_SEEDS"] ?? 10), true));
});
