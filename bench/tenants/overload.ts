/** Twice the load that a cluster can carry. The phases are in etcd/load/tenants/overload.go. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { until } from "../../e2e/harness/process.js";
import { withKeyspaces } from "./clusters.js";
import { runLoader, type Result, type Settings } from "./loader.js";

/** With three stores no peer can move, so each operation of a scheduler is one leader transfer. */
const TRANSFERS = /^rhea_pd_operations_total\{.*kind="(balance|evict|hot|scatter)-.*state="succeeded"/;

/** Pins the servers to half of the allowed CPUs, and returns the list of the others. */
function pinServers(pids: readonly number[]): string {
  const allowed = /^Cpus_allowed_list:\s*(\S+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? "";
  const cpus = allowed.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
  if (cpus.length < 2) throw new Error("pinning needs two CPUs: use --no-pin");
  const half = Math.ceil(cpus.length / 2);
  for (const pid of pids) execFileSync("taskset", ["-acp", cpus.slice(0, half).join(), String(pid)]);
  return cpus.slice(half).join();
}

/** Reads both counters while no transfer is under way, because PD counts a transfer later than the store does. */
function countLeaderChanges(cluster: KeyspaceCluster): Promise<{ all: number; transfers: number }> {
  const sum = async (members: readonly string[], series: RegExp) => {
    const scrape = async (member: string) => (await fetch(`http://${cluster.statusAddressOf(member)}/metrics`)).text();
    const lines = (await Promise.all(members.map(scrape))).flatMap((page) => page.split("\n"));
    return lines.filter((line) => series.test(line)).reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  };
  const pd = ["pd-0"];
  const read = async () => {
    const transfers = await sum(pd, TRANSFERS);
    const all = await sum(cluster.stores, /^rhea_store_elections_won_total\b/);
    const isIdle = (await sum(pd, /^rhea_pd_operations_running\b/)) === 0;
    return isIdle && transfers === (await sum(pd, TRANSFERS)) && { all, transfers };
  };
  return until("PD runs no operation", read, 60_000);
}

export function overload(count: number, settings: Settings, isPinned: boolean): Promise<Result> {
  return withKeyspaces(count, settings.storeCores, async (servers, cluster) => {
    const before = await countLeaderChanges(cluster);
    const cpus = isPinned ? pinServers(servers.pids) : undefined;
    const result = await runLoader({ ...settings, ...servers, cpus, flags: ["-mode=overload"] });
    const after = await countLeaderChanges(cluster);
    const leaderTransfers = after.transfers - before.transfers;
    return { ...result, elections: after.all - before.all - leaderTransfers, leaderTransfers };
  });
}
