/** The tests that every kind of feature simulation has. `WORLD=n` replaces them with a replay of that seed. */
import assert from "node:assert/strict";
import type { Outcome } from "../../world/context.js";
import type { SimulationReport } from "../../world/store-simulation.js";
import { CAMPAIGN_TIMEOUT_MS } from "../campaign-process.js";

type Run = (seed: number) => Promise<SimulationReport>;

interface Campaign {
  readonly run: Run;
  /** A range such as `1-8`, or one seed. */
  readonly seeds: string;
  /** Counts that some world must have, or the campaign tests less than it says. */
  readonly sometimes?: readonly string[];
  /** The fewest acknowledged calls per world, on average. */
  readonly minCompleted?: number;
  /** The same for counts, by name. */
  readonly minCounts?: Readonly<Record<string, number>>;
  /** With fewer seeds than this, the worlds only have to hold. Default 2. */
  readonly minSeeds?: number;
}

/** Runs a seed twice. It must hold, and give the same report. */
export async function assertReplays<Report extends Outcome>(run: (seed: number) => Promise<Report>, seed: number) {
  const report = await run(seed);
  if (process.env["WORLD"] !== undefined) console.log(report);
  assert.deepEqual(await run(seed), report, `world ${seed} depends on something that is not its seed`);
  assert.equal(report.failure, undefined);
  return report;
}

export function itReplays(run: (seed: number) => Promise<Outcome>, seed: number): void {
  it(`world ${seed} replays exactly`, () => assertReplays(run, seed)).timeout(CAMPAIGN_TIMEOUT_MS);
}

/** Some world must have counted each of `names`. Returns the sums of all counts. */
export function assertCounted(worlds: readonly SimulationReport["faults"][], names: readonly string[]) {
  const totals: Record<string, number> = {};
  for (const counts of worlds)
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count;
  const missing = names.filter((name) => !(name in totals));
  assert.deepEqual(missing, [], "these never happened");
  return totals;
}

/** `sample`: for a costly campaign, the seeds of a further test without the title's tag. */
export function itHolds(title: string, campaign: Campaign & { readonly sample?: string }): void {
  const { run, seeds, sample, sometimes = [], minCompleted = 0, minCounts = {}, minSeeds = 2 } = campaign;
  if (process.env["WORLD"] !== undefined) {
    itReplays(run, Number(process.env["WORLD"]));
    return;
  }
  if (sample !== undefined) itHolds(title.replace(/@\w+/, `(seeds ${sample})`), { run, seeds: sample });
  const [first = 1, last = first] = seeds.split("-").map(Number);
  assert.ok(first <= last, `"${seeds}" is no range of seeds, such as 1-8`);
  it(title, async () => {
    const worlds = [];
    let calls = 0;
    for (let seed = first; seed <= last; seed++) {
      const { failure, faults, completed } = await run(seed);
      assert.equal(failure, undefined, `${failure ?? ""}; replay this file with WORLD=${seed}`);
      worlds.push(faults);
      calls += completed;
    }
    if (worlds.length < minSeeds) return;
    const totals = assertCounted(worlds, sometimes);
    for (const [name, minimum] of Object.entries(minCounts))
      assert.ok((totals[name] ?? 0) >= minimum * worlds.length, `${name}: only ${totals[name] ?? 0} in seeds ${seeds}`);
    assert.ok(calls >= minCompleted * (last - first), `only ${calls} calls were acknowledged`);
  }).timeout(CAMPAIGN_TIMEOUT_MS + 120_000 * (last - first + 1));
}
