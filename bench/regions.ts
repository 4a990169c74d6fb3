/**
 * `npm run bench -- regions [--regions N] [--seconds N] [--data DIR] [--profile DIR]`: what idle regions cost the
 * stores and PD.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RheaClient } from "@rhea/client";
import type { HandCluster } from "../e2e/harness/hand-cluster.js";
import { until } from "../e2e/harness/process.js";
import { allRoutes, splitEvenly } from "./kv/regions.js";
import { withHandCluster } from "./kv/subject.js";
import { cpuMicroseconds, residentBytes, withCpu } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const GOAL = { percent: 5, mib: 300 } as const;
/** Leaders are first balanced at this many regions, which is quick. Later children start with their parent's leader. */
const FIRST_REGIONS = 48;
/** Time for groups to quiesce, and for an idle process to collect its garbage. */
const SETTLE_MS = 30_000;
const LIMIT_MS = 600_000;

const { values: flags } = parseArgs({
  options: {
    regions: { type: "string", default: "10000" },
    seconds: { type: "string", default: "60" },
    data: { type: "string" },
    profile: { type: "string" },
  },
});
const regions = wholeNumber("regions", flags.regions);
const seconds = wholeNumber("seconds", flags.seconds);

const mibOf = (cluster: HandCluster, member: string) => (residentBytes(cluster.process(member).pid) ?? NaN) / 2 ** 20;

/** Resolves when every region has three peers, the leaders are balanced, and PD has had nothing to do for a second. */
async function untilSettled({ admin }: RheaClient): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    for (let look = 0; look < 5; look++) {
      await sleep(200);
      if ((await admin.operations()).length > 0) return false;
    }
    const leaders = (await admin.stores()).map(({ leaderCount }) => leaderCount);
    if (Math.max(...leaders) - Math.min(...leaders) > 1) return false;
    const routes = await allRoutes(admin);
    return routes.every(({ region, leader }) => (leader?.storeId ?? 0) > 0 && region?.peers.length === 3);
  };
  await until("the regions are settled", isSettled, LIMIT_MS);
}

async function makeRegions(client: RheaClient): Promise<void> {
  for (const count of [1, Math.min(FIRST_REGIONS, regions), regions]) {
    if ((await allRoutes(client.admin)).length < count) await splitEvenly(client.admin, count, regions);
    await untilSettled(client);
  }
}

async function measureIdle(cluster: HandCluster, emptyMiB: ReadonlyMap<string, number>): Promise<void> {
  const pids = new Map(cluster.members.map((member) => [member, cluster.process(member).pid]));
  const mostMiB = new Map<string, number>();
  const beginMs = performance.now();
  const { used } = await withCpu(pids, async () => {
    while (performance.now() - beginMs < seconds * 1_000) {
      await sleep(1_000);
      for (const member of pids.keys()) mostMiB.set(member, Math.max(mostMiB.get(member) ?? 0, mibOf(cluster, member)));
    }
  });
  const us = (performance.now() - beginMs) * 1_000;
  for (const member of pids.keys()) {
    const goal = member.startsWith("store") ? GOAL : undefined;
    const [percent, empty] = [(100 * (used.get(member) ?? NaN)) / us, emptyMiB.get(member) ?? NaN];
    row({ name: `${member}: CPU`, unit: "% of a core", measured: percent, goal: goal?.percent, better: "less" });
    const name = `${member}: most memory above ${number(empty)} MiB`;
    row({ name, unit: "MiB", measured: (mostMiB.get(member) ?? NaN) - empty, goal: goal?.mib, better: "less" });
  }
}

async function measureRestart(cluster: HandCluster): Promise<void> {
  await cluster.stop(["store-0"], "SIGKILL");
  const beginMs = performance.now();
  await cluster.start(["store-0"]);
  const cpuSeconds = (cpuMicroseconds(cluster.process("store-0").pid) ?? NaN) / 1e6;
  const name = "store-0: from its start to ready";
  row({ name, unit: "s", measured: (performance.now() - beginMs) / 1_000, better: "less" });
  row({ name, unit: "s of CPU", measured: cpuSeconds, better: "less" });
}

sayMachine(`regions: ${number(regions)} idle regions on each of 3 stores, for ${seconds} s`);
const emptyMiB = new Map<string, number>();
await withHandCluster(async (cluster, addresses) => {
  await cluster.start(cluster.members, addresses);
  await untilSettled(await cluster.client());
  for (const member of cluster.members) emptyMiB.set(member, mibOf(cluster, member));
});
await withHandCluster(async (cluster, addresses) => {
  if (flags.profile !== undefined) cluster.nodeFlags = ["--cpu-prof", `--cpu-prof-dir=${flags.profile}`];
  const beginMs = performance.now();
  await cluster.start(cluster.members, addresses);
  const client = await cluster.client();
  await makeRegions(client);
  say(`    the regions were settled after ${number((performance.now() - beginMs) / 1_000)} s`);
  await sleep(SETTLE_MS);
  await measureIdle(cluster, emptyMiB);
  const left = (await allRoutes(client.admin)).length;
  if (left < regions) throw new Error(`only ${left} of ${regions} regions are left: PD has merged some meanwhile`);
  await measureRestart(cluster);
}, flags.data);
