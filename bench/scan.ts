/**
 * `npm run bench -- scan [--regions N] [--keys N]`: the time of a scan over many regions, with and without known
 * routes.
 */
import { parseArgs } from "node:util";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { splitEvenly } from "./kv/regions.js";
import { median } from "./kv/results.js";
import { withCluster, type Subject } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { withCpu } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const SCANS = 21;
const GOAL_MS = 200;

const { values: flags } = parseArgs({
  options: { regions: { type: "string", default: "112" }, keys: { type: "string", default: "10000" } },
});
const regions = wholeNumber("regions", flags.regions);
const keys = wholeNumber("keys", flags.keys);

async function msOfScan(client: RheaClient): Promise<number> {
  const beginMs = performance.now();
  const found = (await client.scan()).length;
  if (found !== keys) throw new Error(`a scan found ${found} of ${keys} keys`);
  return performance.now() - beginMs;
}

async function report({ pids }: Subject, name: string, scan: () => Promise<number>): Promise<void> {
  const times: number[] = [];
  const { used } = await withCpu(new Map([...pids, ["client", process.pid]]), async () => {
    while (times.length < SCANS) times.push(await scan());
  });
  const cpuMs = [...used.values()].reduce((sum, us) => sum + us, 0) / 1000 / SCANS;
  row({ name, unit: "ms", measured: median(times), goal: GOAL_MS, better: "less" });
  say(
    `    ${number(Math.min(...times))} to ${number(Math.max(...times))} ms in ${SCANS} scans; ${number(cpuMs)} ms of CPU each`,
  );
}

sayMachine(`scan: ${keys} keys with 100 bytes each in ${regions} regions, 3 stores on this machine`);
await withCluster(async (subject) => {
  const { client, cluster } = subject;
  await client.deleteRange({ all: true });
  await prepareWorkload(client, { keys });
  await splitEvenly(client.admin, regions);
  await report(subject, "scan, routes known", () => msOfScan(client));
  await report(subject, "scan, as a new client's first call", async () => {
    const fresh = await connect({ pd: cluster.status().pd });
    return msOfScan(fresh).finally(() => fresh.close());
  });
});
