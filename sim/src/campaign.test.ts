/**
 * The whole store in every test run: simulations that must hold. `WORLD=n` runs that simulation alone, `FOCUS=splits`
 * with it one that is about splits. Consensus alone: raft-campaign.test.ts.
 */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import { campaignRunner } from "./env-node/testing/campaigns.js";
import { assertCounted, assertReplays } from "./env-node/testing/worlds.js";
import { FOCUSES } from "./world/focus.js";
import { runFocus } from "./world/run-focus.js";
import type { SimulationReport } from "./world/store-simulation.js";

const SEEDS = 50;
const LEARNER_SEEDS = 3;
const PROCESSES = 2;

/** Every simulation has at least one of each. */
const IN_EVERY_WORLD = ["crash", "partition", "move", "transfer"];
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...[
    "crash",
    "kill",
    "siteRestart",
    "siteRestartWithoutPd",
    "oldDisk",
    "emptyPd",
    "rebuilt",
    "pdDown",
    "pdPause",
    "pdCut",
    "partition",
  ],
  ...[
    "oneWay",
    "reset",
    "pause",
    "loss",
    "slowDisk",
    "diskError",
    "clockJump",
    "transfer",
    "move",
    "split",
    "multiSplit",
    "regionMerge",
    "busySplit",
  ],
  ...["drain", "storm", "stormyLeader", "figureEight4", "cutAtOldCommit", "replaced STALE_IDENTITY", "compared"],
];

const replay = (seed: number, focus = "") => `WORLD=${seed} FOCUS=${focus} npx mocha sim/src/campaign.test.ts`;

/** What a simulation lacks; nothing if it is hard enough. */
function check({ seed, virtualMs, operations, faults }: SimulationReport): string[] {
  const findings: string[] = [];
  if (virtualMs < 10_000) findings.push(`lasted only ${virtualMs} ms of virtual time`);
  if (operations < 1_000) findings.push(`had only ${operations} operations`);
  for (const fault of IN_EVERY_WORLD) if ((faults[fault] ?? 0) === 0) findings.push(`had no ${fault}`);
  return findings.map((finding) => `seed ${seed}: ${finding}\n  ${replay(seed)}`);
}

describe("store campaign", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);
  const given = process.env["WORLD"];
  if (given !== undefined) {
    it(`world ${given} holds every invariant and replays exactly`, async () => {
      const focus = oneOf(FOCUSES, process.env["FOCUS"]);
      const report = await assertReplays((seed) => runFocus(seed, focus), Number(given));
      if (focus === undefined) assert.deepEqual(check(report), []);
    });
    return;
  }
  const run = campaignRunner("store", replay);

  it(`${SEEDS} worlds hold every invariant, converge after healing, and are hard enough @long`, async () => {
    const reports = await run(1, SEEDS, { processes: PROCESSES });
    const findings = reports.flatMap(check);
    assert(findings.length === 0, findings.join("\n"));
    const counts = reports.map(({ faults }) => faults);
    console.log(assertCounted(counts, SOMETIMES));
  });

  for (const pairs of [2, 6])
    it(`${pairs} pairs of clusters on the same machines keep what is theirs${pairs > 2 ? " @long" : ""}`, () =>
      run(1, pairs, { profile: "twoClusters", processes: PROCESSES }));

  it(`${LEARNER_SEEDS} worlds with learners get them back after every fault, and reads from them are linearizable @long`, async () => {
    const counts = (await run(1, LEARNER_SEEDS, { profile: "learners" })).map(({ faults }) => faults);
    const { learnerRead = 0 } = assertCounted(counts, ["add-learner"]);
    assert(learnerRead >= 100, `learners answered only ${learnerRead} reads`);
  });

  it("the same seed gives the same world @long", async () => {
    for (const seed of [3, 6]) await assertReplays(runFocus, seed);
  });
});
