/**
 * List appends, bank transfers, consistent reads and a cache, on real processes that are killed while regions split and
 * merge, LevelDB compacts and the backup agent runs. `RHEA_TRANSACTION_SECONDS` sets the least length.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@rhea/client/env-node";
import {
  RANGE_COMMANDS,
  SNAPSHOT_COMMANDS,
  TRANSACTION_COMMANDS,
  TRANSACTION_PROCEDURE,
  TransactionWorkload,
  VERSION_COMMANDS,
} from "@rhea/linearizability";
import { createRandom, folderPerSuite, succeeds } from "@rhea/testkit";
import { paddingOf } from "./consistency/padding.js";
import { startBackupAgent, type BackupAgent } from "./harness/backup-agent.js";
import { setBoundary, toggleBoundary } from "./harness/boundaries.js";
import { DeepCompactions, SMALL_BUFFERS } from "./harness/compactions.js";
import { freeAddresses, HandCluster } from "./harness/hand-cluster.js";
import { until } from "./harness/process.js";

const SECONDS = Number(process.env["RHEA_TRANSACTION_SECONDS"] ?? 20);
assert(SECONDS > 0, "RHEA_TRANSACTION_SECONDS must be a positive number");
const PREFIXES = ["a", "b", "c", "d", "e", "f", "g", "h"];
/** This region boundary is never merged away, so a call with keys on both sides is known to span regions. */
const BOUNDARY = "e";
const CALLERS = 8;
/** So many of the callers only make consistent reads. */
const READERS = 2;
const COMMITS_BETWEEN_KILLS = 20;
/** For each element of a list. Every scan of the range reads all of them. */
const PADDING_BYTES = 1_024;
/** Each store makes so many compactions below level 1. */
const COMPACTIONS = 5;
const WAIT_MS = 120_000;

describe("transactions on processes that are killed @long", function () {
  this.timeout(SECONDS * 1_000 + 5 * WAIT_MS);
  const random = createRandom(Number(process.env["RHEA_TEST_SEED"] ?? 1));
  const folder = folderPerSuite();
  let cluster: HandCluster;
  let pd: string[];
  let agent: BackupAgent | undefined;

  before(async () => {
    writeFileSync(folder("update.mjs"), TRANSACTION_PROCEDURE);
    cluster = new HandCluster(folder(), "txn", 1);
    cluster.storeFlags = ["--procedures", folder("update.mjs"), ...SMALL_BUFFERS];
    const { admin } = await cluster.open();
    pd = cluster.pdAddresses;
    await admin.setClusterConfig({ mergeAfterMs: 86_400_000 });
    await setBoundary(admin, BOUNDARY, true);
    const [status = ""] = await freeAddresses(1);
    agent = await startBackupAgent(pd, folder("archive"), status);
  });

  after(async () => {
    await agent?.stop();
    await cluster.close();
  });

  it("are strictly serializable, keep the bank's total, and leave no key locked", async () => {
    const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
    const padding = (element: number) => paddingOf(String(element), PADDING_BYTES);
    const workload = new TransactionWorkload({ prefixes: PREFIXES, clock, choose: random.int, paddingOf: padding });
    const compactions = new DeepCompactions(cluster.part("store"), (store) => cluster.dataDirOf(store));
    const main = { name: "main", client: await cluster.client() };
    // This client resends requests early, and gives up on some whose outcome stays unknown.
    const hasty = await connect({ pd, timeoutMs: 3_000, attemptTimeoutMs: 100 });
    await workload.openAccounts(main);
    await workload.openCache(main);
    const counts = { consistentReads: 0, crossRegionCommits: 0, kills: 0, boundaryChanges: 0 };
    const outcomes: Record<string, number> = {};
    const stop = new AbortController();
    const callers = Array.from({ length: CALLERS }, async (_, i) => {
      const commands =
        i < READERS ? SNAPSHOT_COMMANDS : [...TRANSACTION_COMMANDS, ...VERSION_COMMANDS, ...RANGE_COMMANDS];
      const caller = { name: `c${i}`, client: i % 2 === 0 ? main.client : hasty };
      while (!stop.signal.aborted) {
        const { keys, outcome } = await workload.call(caller, commands);
        outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
        if (outcome === "ok" && i < READERS) counts.consistentReads++;
        else if (outcome === "ok" && new Set(keys.map((key) => key < BOUNDARY)).size === 2) counts.crossRegionCommits++;
        await sleep(random.int(20));
      }
    });
    const compacting = compactions.force(main.client, COMPACTIONS, { signal: stop.signal });
    compacting.catch(() => undefined); // awaited after the faults
    const untilProgress = () => {
      const wanted = counts.crossRegionCommits + COMMITS_BETWEEN_KILLS;
      return until("transactions commit across regions", async () => counts.crossRegionCommits >= wanted, WAIT_MS);
    };
    try {
      const endMs = performance.now() + SECONDS * 1_000;
      for (let round = 0; round < 2 || performance.now() < endMs; round++) {
        for (let change = 0; change < 2; change++) {
          await untilProgress();
          const key = random.pick(PREFIXES.filter((prefix) => prefix !== BOUNDARY));
          if (await succeeds(toggleBoundary(main.client.admin, key))) counts.boundaryChanges++;
        }
        const victims = round % 4 === 1 ? cluster.members : [random.pick(cluster.part("store"))];
        await cluster.stop(victims, "SIGKILL");
        counts.kills += victims.length;
        if (round % 2 === 0) await untilProgress();
        await cluster.start(victims);
      }
      await compacting;
      await agent?.untilArchived();
      await untilProgress();
    } finally {
      const { cacheSamples } = workload;
      console.log(`    ${JSON.stringify({ ...counts, cacheSamples, compactions: compactions.counts(), outcomes })}`);
      stop.abort();
      await Promise.all([...callers, compacting]).finally(() => hasty.close());
    }
    await until("every key is readable", () => succeeds(workload.readBack(main)), WAIT_MS);
    assert.equal(workload.check(), undefined);
    await until("the cache catches up", () => workload.areCachesCurrent(main), WAIT_MS);
    assert(counts.consistentReads > 0 && workload.cacheSamples > 1);
  });
});
