/**
 * Consensus alone, in fixed simulations and in others that the seed of the test run selects. `WORLD=n` runs that
 * simulation, twice.
 */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS, runPart, secondsOf } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import { PROFILES, type Profile } from "./raft/profiles.js";
import { runRaftSimulation, type RaftSimulationOptions, type RaftSimulationReport } from "./raft/raft-simulation.js";

const FIXED_SEEDS = 120;
/** Simulations of damaged disks beside these: what happens in them is rare elsewhere. */
const DISK_SEEDS = 24;
/** Simulations that differ with the seed of the test run. */
const VARYING_SEEDS = 40;
const PROCESSES = 2;

/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...["crash", "kill", "killLeader", "powerFailure", "restartAll", "addressChange", "pause", "clockJump", "straggler"],
  ...["partition", "halves", "oneWay", "partialPartition", "reset", "loss", "newLeaderCut"],
  ...["slowDisk", "diskError", "failedSync", "failStop", "tornTailRecovered", "flipBit", "loseDisk", "oldImage"],
  ...["refused DISK_LOST", "refused STALE_IDENTITY", "groupMarkedCorrupt", "corruptReplaced", "storeReplaced"],
  ...["learnerAdded", "promoted", "promotedWhileDivided", "removed", "changePeers", "peerDestroyed"],
  ...["jointEntered", "leaderStruckInJoint", "snapshotLoaded", "snapshotResumed", "transfer", "transferAborted"],
  ...["readRefused", "figureEight4", "cutAtOldCommit"],
];

const print = (line: string): void => void process.stdout.write(`${line}\n`);

const commandOf = (seed: number, profile: Profile | "" = ""): string =>
  profile === ""
    ? `WORLD=${seed} npx mocha sim/src/raft-campaign.test.ts`
    : `WORLD=${seed} PROFILE=${profile} npx mocha sim/src/raft-campaign.test.ts`;

async function assertReplays(seed: number, options: RaftSimulationOptions = {}): Promise<RaftSimulationReport> {
  const first = await runRaftSimulation(seed, options);
  const second = await runRaftSimulation(seed, options);
  assert.deepEqual(second, first, `seed ${seed} does not replay: the world depends on something that is not its seed`);
  return first;
}

const given = process.env["WORLD"];

if (given !== undefined) {
  describe(`raft world ${given}`, () => {
    it("holds every invariant and replays exactly", async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      const profile = oneOf(PROFILES, process.env["PROFILE"]);
      const report = await assertReplays(Number(given), { profile });
      print(JSON.stringify(report, undefined, 2));
      assert.equal(report.failure, undefined);
    });
  });
} else {
  describe("raft campaign", () => {
    let abort: AbortController;
    const reports: RaftSimulationReport[] = [];

    beforeEach(() => {
      abort = new AbortController();
    });

    afterEach(() => {
      abort.abort();
    });

    const run = async (from: number, count: number, profile: { readonly profile?: Profile } = {}): Promise<void> => {
      const before = reports.length;
      const parts = Array.from({ length: PROCESSES }, (_, i) => ({
        from: from + i,
        count: count / PROCESSES,
        step: PROCESSES,
        ...profile,
      }));
      const seconds = await secondsOf(async () => {
        const note = (report: RaftSimulationReport) => void reports.push(report);
        await Promise.all(parts.map((part) => runPart("raft", part, abort.signal, note)));
      });
      const ran = reports.slice(before);
      const sum = (of: (report: RaftSimulationReport) => number): number =>
        ran.reduce((total, each) => total + of(each), 0);
      print(
        `${ran.length} raft worlds from seed ${from} on in ${seconds.toFixed(1)} s: ${Math.round(sum((r) => r.virtualMs) / 1000)} virtual seconds, ` +
          `${sum((r) => r.events)} events, ${sum((r) => r.operations)} operations, ${sum((r) => r.completed)} of them acknowledged`,
      );
      const failed = ran.filter(({ failure }) => failure !== undefined);
      const findings = failed.map(
        ({ seed, failure = "" }) => `seed ${seed}: ${failure}\n  ${commandOf(seed, profile.profile ?? "")}`,
      );
      assert(findings.length === 0, findings.join("\n"));
    };

    it("worlds of fixed and of varying seeds hold every invariant, converge after healing, and are hard enough @long", async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      await run(1, FIXED_SEEDS);
      await run(1, DISK_SEEDS, { profile: "disks" });
      assert.equal(reports.length, FIXED_SEEDS + DISK_SEEDS);
      await run(1_000_000 + (Number(process.env["RHEA_TEST_SEED"]) % 2 ** 32) * VARYING_SEEDS, VARYING_SEEDS);
      const marks = new Map<string, number>();
      for (const report of reports)
        for (const [name, count] of Object.entries(report.marks)) marks.set(name, (marks.get(name) ?? 0) + count);
      const sorted = [...marks].toSorted(([one], [other]) => (one < other ? -1 : 1));
      print(sorted.map(([name, count]) => `${name} ${count}`).join(", "));
      const missing = SOMETIMES.filter((name) => !marks.has(name));
      assert.deepEqual(missing, [], "these never happened");
      const unseen = PROFILES.filter((profile) => reports.every((report) => report.profile !== profile));
      assert.deepEqual(unseen, [], "no world was of these kinds");
    });

    it("the same seed gives the same world", async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      for (const seed of [3, 6, 7, 11]) await assertReplays(seed);
    });
  });
}
