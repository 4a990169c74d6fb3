/** `npm run bench -- slow-store`: what clients of both APIs notice when one of three stores turns slow. */
import { randomBytes, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Latencies, generateLoad } from "@rhea/cli/load";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { Connection } from "../e2e/harness/etcd-connection.js";
import type { KeyspaceCluster } from "../e2e/harness/keyspace-cluster.js";
import { interceptSyncs, limitCpu } from "./cloud/faults.js";
import { withKeyspaceCluster } from "./etcd/subjects.js";
import { makeRegions } from "./kv/regions.js";
import { keyOf } from "./kv/workload.js";
import { number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const VICTIM = "store-0";
const REGIONS = 12;
const KEYS = 1_000;
const CALLS_PER_SECOND = 25;
const SECONDS = { warmUp: 10, healthy: 10, detection: 15 } as const;

type Calls = Readonly<Record<string, (key: string) => Promise<unknown>>>;
/** Returns what must be undone before the cluster stops. */
type Fault = (cluster: KeyspaceCluster, pid: number) => (() => void) | undefined;

const { values: flags } = parseArgs({
  options: { only: { type: "string", default: "disk,hung-disk,cpu,link" }, seconds: { type: "string", default: "30" } },
});
const seconds = wholeNumber("seconds", flags.seconds);
const delaySyncs = await interceptSyncs("slow-store");

function slowSyncs(pid: number, ms: number): () => void {
  delaySyncs(pid, ms);
  return () => delaySyncs(pid, 0);
}

function starve(cluster: KeyspaceCluster): () => void {
  let step = 0;
  const timer = setInterval(() => cluster.signal(VICTIM, ++step % 5 === 0 ? "SIGCONT" : "SIGSTOP"), 50);
  return () => clearInterval(timer);
}

function slowLink(cluster: KeyspaceCluster): undefined {
  cluster.delay(VICTIM, 50);
}

const FAULTS = new Map<string, Fault>([
  ["disk", (_, pid) => slowSyncs(pid, 200)],
  ["hung-disk", (_, pid) => slowSyncs(pid, 3_600_000)],
  ["cpu", starve],
  ["link", slowLink],
  ["quota", (_, pid) => limitCpu(pid, 0.03, 100)],
]);

async function callsOf(cluster: KeyspaceCluster): Promise<Calls> {
  const [client, endpoints, value] = [await cluster.client(), cluster.readyEndpoints, randomBytes(100)];
  const connections = endpoints.map((endpoint) => new Connection(endpoint));
  const etcd = (): Connection => {
    const index = randomInt(connections.length);
    const known = connections[index];
    return known?.isOpen ? known : (connections[index] = new Connection(endpoints[randomInt(endpoints.length)] ?? ""));
  };
  return {
    put: (key) => client.put(key, value),
    get: (key) => client.get(key),
    "follower get": (key) => client.get(key, { readFrom: "any" }),
    "etcd put": (key) => etcd().put(key, value),
    "etcd get": (key) => etcd().get(key),
  };
}

function load(calls: Calls, duration: number) {
  const runs = Object.entries(calls).map(async ([name, call], index, { length }) => {
    const latencies = new Latencies();
    let failures = 0;
    const timeout = () => sleep(10_000, undefined, { ref: false }).then(() => Promise.reject(new Error("timeout")));
    const operation = { call: () => Promise.race([call(keyOf(randomInt(KEYS))), timeout()]).catch(() => failures++) };
    await sleep((1_000 * index) / length / CALLS_PER_SECOND);
    await generateLoad({ perSecond: CALLS_PER_SECOND, seconds: duration }, operation, latencies);
    return { name, p90Ms: latencies.quantile(0.9), failures };
  });
  return Promise.all(runs);
}

async function secondsUntilEvicted(cluster: KeyspaceCluster): Promise<number> {
  const startMs = performance.now();
  for (let elapsed = 0; elapsed < SECONDS.detection + seconds; elapsed = (performance.now() - startMs) / 1_000) {
    if ((await cluster.infoOf(VICTIM)).leaderCount === 0) return elapsed;
    await sleep(250);
  }
  return Infinity;
}

async function measure(cluster: KeyspaceCluster, faultName: string, fault: Fault): Promise<void> {
  await makeRegions(await cluster.admin(), REGIONS);
  await cluster.create(DEFAULT_KEYSPACE);
  await cluster.moveLeader(DEFAULT_KEYSPACE, VICTIM);
  const calls = await callsOf(cluster);
  // At the measured rate, the JIT compiler would still be at work during the healthy run.
  const callAll = () => Promise.all(Object.values(calls).map((call) => call(keyOf(randomInt(KEYS)))));
  await generateLoad({ outstanding: 2, seconds: SECONDS.warmUp }, { call: callAll });
  const healthy = await load(calls, SECONDS.healthy);
  const undo = fault(cluster, cluster.pids.get(VICTIM) ?? NaN);
  const [measured, first, later] = await Promise.all([
    secondsUntilEvicted(cluster),
    load(calls, SECONDS.detection),
    sleep(1_000 * SECONDS.detection).then(() => load(calls, seconds)),
  ]).finally(undo);
  row({ name: `${faultName}: until it leads nothing`, unit: "s", measured, goal: SECONDS.detection, better: "less" });
  for (const [index, { name, p90Ms }] of later.entries()) {
    const healthyMs = healthy[index]?.p90Ms ?? NaN;
    const title = `    ${name} p90 (healthy: ${number(healthyMs)} ms)`;
    row({ name: title, unit: "ms", measured: p90Ms, goal: 2 * healthyMs, better: "less" });
  }
  const failed = (results: typeof later): number => results.reduce((sum, { failures }) => sum + failures, 0);
  say(`    failed calls: ${failed(first)} in the first ${SECONDS.detection} s, ${failed(later)} later`);
  for (const store of cluster.stores) {
    const { slowCause, leaderCount, latency } = await cluster.infoOf(store);
    say(`    ${store}: ${slowCause || "not slow"}, ${leaderCount} leaders, ${JSON.stringify(latency)}`);
  }
}

const chosen = flags.only
  .split(",")
  .map((name) => ({ name, fault: FAULTS.get(name) ?? refuse("only", name, [...FAULTS.keys()].join(", ")) }));
sayMachine(`slow store: one of three, ${REGIONS} regions and a keyspace`);
for (const { name, fault } of chosen)
  await withKeyspaceCluster((cluster) => measure(cluster, name, fault), { canCut: name === "link" });
