/** History on LevelDB under concurrent writers, with wrong clocks, kills, splits, merges and a restore. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { nodeClock } from "@rhea/common/env-node";
import { KEY_HISTORY_LIMITS, KeyHistoryWorkload } from "@rhea/linearizability";
import { policyCallsOf } from "@rhea/proto";
import { createRandom, folderPerTest } from "@rhea/testkit";
import { setBoundary, regionsOf } from "./harness/boundaries.js";
import { HandCluster } from "./harness/hand-cluster.js";
import { PROGRAMS, run } from "./harness/process.js";

const [WRITERS, READERS, WRITES_PER_ROUND] = [4, 2, 120];
/** Sets store N's clock 700 ms times (N - 1) wrong. */
const SKEW = `const store = /store-(\\d)/.exec(process.argv.join())?.[1] ?? 1, now = Date.now;
Date.now = () => now() + 700 * (store - 1);`;

describe("the history of keys in real processes @long", function () {
  this.timeout(900_000);
  const at = folderPerTest();
  const clusters: HandCluster[] = [];
  afterEach(() => Promise.all(clusters.splice(0).map((cluster) => cluster.close())));

  async function rheactl({ pdAddresses }: HandCluster, ...args: string[]): Promise<void> {
    const { code, err } = await run(PROGRAMS.rheactl, ["--pd", pdAddresses.join(), ...args], { timeoutMs: 120_000 });
    assert.equal(code, 0, err);
  }

  /** Calls run until the fault has passed, and at least for a round. */
  async function load(workload: KeyHistoryWorkload, kv: RheaClient, fault: () => Promise<void>): Promise<void> {
    let [left, isFaulting] = [WRITES_PER_ROUND, true];
    const callers = Array.from({ length: WRITERS + READERS }, async (_, caller) => {
      while (left > 0 || isFaulting) await (caller < WRITERS ? (left--, workload.write(kv)) : workload.read(kv));
    });
    await Promise.all([fault().finally(() => (isFaulting = false)), ...callers]);
  }

  async function check(rounds: number): Promise<void> {
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    const [cluster, restored] = [new HandCluster(at(), "a", 1), new HandCluster(at(), "b", 1, 1)];
    clusters.push(cluster, restored);
    cluster.nodeFlags = [`--import=data:text/javascript,${encodeURIComponent(SKEW)}`];
    const kv = await cluster.open();
    const workload = new KeyHistoryWorkload({
      prefix: "t/",
      clock: nodeClock,
      choose: (bound) => random.int(bound),
      padding: () => random.bytes(random.int(500)).toString("hex"),
    });
    await policyCallsOf(kv).set({ prefix: "t/", name: "t", history: KEY_HISTORY_LIMITS });
    const [, , first = "", , , second = "", ...others] = workload.splitKeys;
    for (const key of [first, second]) await setBoundary(kv.admin, key, true);
    for (let round = 0; round < rounds; round++) {
      const key = random.pick(round % 2 === 0 ? others : [first, second]);
      const isSplit = (await regionsOf(kv.admin)).some(({ start }) => start === key);
      const store = random.pick(cluster.part("store"));
      await load(workload, kv, async () => {
        await cluster.stop([store], "SIGKILL");
        await cluster.start([store]);
        await setBoundary(kv.admin, key, !isSplit);
      });
    }
    assert.deepEqual((await workload.check(kv)).slice(0, 5), []);
    assert.ok(
      Math.min(workload.counts["read"] ?? 0, workload.counts["transaction"] ?? 0) > 0,
      JSON.stringify(workload.counts),
    );

    const onRestored = workload.beginBackup();
    await load(workload, kv, () => rheactl(cluster, "backup", "run", "--once", "--to", at("backup")));
    await cluster.close();
    restored.flags["pd-0"] = ["--replicas", "1"];
    await restored.start(restored.members, await restored.pickAddresses());
    await rheactl(restored, "restore", "--from", at("backup"), "--yes");
    onRestored();
    const after = await restored.client();
    await load(workload, after, () => Promise.resolve());
    assert.deepEqual((await workload.check(after)).slice(0, 5), []);
  }

  it("loses no version and tears no transaction", () => check(2));
  it("holds through many faults", () => check(20));
});
