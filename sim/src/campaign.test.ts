/**
 * The whole store in every test run: simulations that must hold. `WORLD=n` runs that simulation alone, `FOCUS=splits`
 * with it one that is about splits. Consensus alone: raft-campaign.test.ts.
 */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS, runPart, secondsOf, type CampaignPart } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import { FOCUSES, type Focus } from "./world/focus.js";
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
const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** What a simulation lacks or did wrong; nothing if it is sound. */
function check({ seed, failure, virtualMs, operations, faults }: SimulationReport): string[] {
  const findings: string[] = [];
  if (failure !== undefined) findings.push(failure);
  if (virtualMs < 10_000) findings.push(`lasted only ${virtualMs} ms of virtual time`);
  if (operations < 1_000) findings.push(`had only ${operations} operations`);
  for (const fault of IN_EVERY_WORLD) if ((faults[fault] ?? 0) === 0) findings.push(`had no ${fault}`);
  return findings.map((finding) => `seed ${seed}: ${finding}\n  WORLD=${seed} npx mocha sim/src/campaign.test.ts`);
}

async function assertReplays(seed: number, focus?: Focus): Promise<SimulationReport> {
  const first = await runFocus(seed, focus);
  const second = await runFocus(seed, focus);
  assert.deepEqual(second, first, `seed ${seed} does not replay: the world depends on something that is not its seed`);
  return first;
}

const given = process.env["WORLD"];

if (given !== undefined) {
  describe(`world ${given}`, () => {
    it("holds every invariant and replays exactly", async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      const focus = oneOf(FOCUSES, process.env["FOCUS"]);
      const report = await assertReplays(Number(given), focus);
      print(JSON.stringify(report, undefined, 2));
      assert.deepEqual(focus === undefined ? check(report) : (report.failure ?? []), []);
    });
  });
} else {
  describe("store campaign", () => {
    let abort: AbortController;

    beforeEach(() => {
      abort = new AbortController();
    });

    afterEach(() => {
      abort.abort();
    });

    const run = async (parts: readonly CampaignPart[], onReport: (report: SimulationReport) => "stop" | undefined) => {
      await Promise.all(parts.map((part) => runPart("store", part, abort.signal, onReport)));
    };

    it(`${SEEDS} worlds hold every invariant, converge after healing, and are hard enough @long`, async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      const reports: SimulationReport[] = [];
      const parts = Array.from({ length: PROCESSES }, (_, i) => ({
        from: i + 1,
        count: SEEDS / PROCESSES,
        step: PROCESSES,
      }));
      const seconds = await secondsOf(() => run(parts, (report) => void reports.push(report)));
      const faults = new Map<string, number>();
      for (const report of reports)
        for (const [name, count] of Object.entries(report.faults)) faults.set(name, (faults.get(name) ?? 0) + count);
      const sum = (of: (report: SimulationReport) => number): number =>
        reports.reduce((total, each) => total + of(each), 0);
      print(
        `${reports.length} worlds in ${seconds.toFixed(1)} s: ${Math.round(sum((r) => r.virtualMs) / 1000)} virtual seconds, ` +
          `${sum((r) => r.events)} events, ${sum((r) => r.operations)} operations, ${sum((r) => r.completed)} of them acknowledged`,
      );
      print(
        [...faults]
          .toSorted(([a], [b]) => (a < b ? -1 : 1))
          .map(([name, count]) => `${name} ${count}`)
          .join(", "),
      );
      const findings = reports.toSorted((a, b) => a.seed - b.seed).flatMap(check);
      assert(findings.length === 0, findings.join("\n"));
      assert.equal(new Set(reports.map(({ seed }) => seed)).size, SEEDS);
      const missing = SOMETIMES.filter((name) => !faults.has(name));
      assert.deepEqual(missing, [], "these never happened in the whole campaign");
    });

    for (const pairs of [2, 6])
      it(`${pairs} pairs of clusters on the same machines keep what is theirs${pairs > 2 ? " @long" : ""}`, async function () {
        this.timeout(CAMPAIGN_TIMEOUT_MS);
        const findings: string[] = [];
        const parts = Array.from({ length: PROCESSES }, (_, i) => ({
          from: i + 1,
          count: pairs / PROCESSES,
          step: PROCESSES,
          profile: "twoClusters",
        }));
        await run(parts, ({ seed, failure }) => {
          if (failure !== undefined)
            findings.push(
              `seed ${seed}: ${failure}\n  WORLD=${seed} FOCUS=twoClusters npx mocha sim/src/campaign.test.ts`,
            );
          return undefined;
        });
        assert(findings.length === 0, findings.join("\n"));
      });

    it(`${LEARNER_SEEDS} worlds with learners get them back after every fault, and reads from them are linearizable`, async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      const reports: SimulationReport[] = [];
      await run(
        [{ from: 1, count: LEARNER_SEEDS, step: 1, profile: "learners" }],
        (report) => void reports.push(report),
      );
      for (const { seed, failure } of reports) {
        const replay = `WORLD=${seed} FOCUS=learners npx mocha sim/src/campaign.test.ts`;
        assert.equal(failure, undefined, `${failure ?? ""}\n  ${replay}`);
      }
      const reads = reports.reduce((sum, { faults }) => sum + (faults["learnerRead"] ?? 0), 0);
      assert(reads >= 100, `learners answered only ${reads} reads`);
      assert(
        reports.some(({ faults }) => "add-learner" in faults),
        "no learner was pinned",
      );
    });

    it("the same seed gives the same world @long", async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      for (const seed of [3, 6]) await assertReplays(seed);
    });
  });
}
