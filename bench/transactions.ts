/**
 * `npm run bench -- transactions [--seconds N]`: the latency and raft entries of a transaction over one, two and three
 * regions, beside a put's; then independent writers, and readers and writers that contend for four keys. Each of the
 * five parts measures for N s.
 */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { compareLayouts, independentWriters, readers, writers } from "./kv/contention.js";
import { allRoutes, makeRegions } from "./kv/regions.js";
import { median, spread } from "./kv/results.js";
import { withCluster } from "./kv/subject.js";
import { splitKeys } from "./kv/workload.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const REGIONS = 4;
const CLIENTS = 16;
const LATENCY_RUNS = 3;
const regionPrefixes = ["0", ...splitKeys(REGIONS)];
const VALUE = randomBytes(100);
const WARM_UP_SECONDS = 5;
const COUNTED_CALLS = 25;
/** Intents are resolved after the response. Without a pause, that work would slow the next variant's calls. */
const SETTLE_MS = 50;
const CALLS_PER_ROUND = 20;

const { values: flags } = parseArgs({ options: { seconds: { type: "string", default: "12" } } });
const seconds = wholeNumber("seconds", flags.seconds);

interface Variant {
  readonly name: string;
  readonly call: (client: RheaClient) => Promise<unknown>;
  readonly entriesGoal?: number;
  readonly ratioGoal?: number;
}

let keyCount = 0;
const newKey = (region: number): string => `${regionPrefixes[region] ?? ""}/${keyCount++}`;

/** Checks and writes three new keys. */
const transactionOver = (regions: number) => async (client: RheaClient) => {
  const txn = client.atomic();
  for (const key of [0, 1, 2].map((i) => newKey(i % regions))) txn.check(key, undefined).put(key, VALUE);
  if (!(await txn.commit()).ok) throw new Error("the check of an unused key failed");
};

const VARIANTS: readonly Variant[] = [
  { name: "put", call: (client) => client.put(newKey(0), VALUE) },
  { name: "1 region", call: transactionOver(1), entriesGoal: 1 },
  { name: "2 regions", call: transactionOver(2), ratioGoal: 3 },
  { name: "3 regions", call: transactionOver(3) },
];

/** The variants alternate, so that changes in machine load affect all alike. Returns their median latencies in ms. */
async function measureLatencies(client: RheaClient, durationSeconds: number): Promise<number[]> {
  const runs = VARIANTS.map(({ call }) => ({ call, samples: [] as number[] }));
  for (const endMs = performance.now() + durationSeconds * 1_000; performance.now() < endMs;) {
    for (const { call, samples } of runs) {
      for (let i = 0; i < CALLS_PER_ROUND; i++) {
        const beginMs = performance.now();
        await call(client);
        samples.push(performance.now() - beginMs);
      }
      await sleep(SETTLE_MS);
    }
  }
  return runs.map(({ samples }) => median(samples));
}

/** Every store has a replica of every region, so one store's count is the total of all logs. */
async function appliedEntries(statusAddress: string): Promise<number> {
  await sleep(500); // for followers to apply
  const metrics = await (await fetch(`http://${statusAddress}/metrics`)).text();
  const count = /^rhea_\w*entries_applied_total\S* (\d+)$/m.exec(metrics)?.[1];
  if (count === undefined) throw new Error(`${statusAddress} does not report its applied entries`);
  return Number(count);
}

async function entriesPerCall(client: RheaClient, { call }: Variant): Promise<number> {
  const statusAddress = (await client.admin.stores())[0]?.store?.statusAddress ?? "";
  const before = await appliedEntries(statusAddress);
  for (let i = 0; i < COUNTED_CALLS; i++) {
    await call(client);
    await sleep(SETTLE_MS); // or the steps of two transactions would share entries
  }
  return ((await appliedEntries(statusAddress)) - before) / COUNTED_CALLS;
}

/** Orders the regions so that the first three have different leaders. */
async function spreadOverLeaders({ admin }: RheaClient): Promise<void> {
  const leaders = (await allRoutes(admin)).map(({ leader }) => leader?.storeId);
  const repeated = leaders.findIndex((storeId, at) => leaders.indexOf(storeId) < at);
  regionPrefixes.push(...regionPrefixes.splice(repeated, 1));
}

async function reportLatencies(client: RheaClient): Promise<void> {
  await measureLatencies(client, Math.min(seconds, WARM_UP_SECONDS));
  const runs: number[][] = [];
  while (runs.length < LATENCY_RUNS) runs.push(await measureLatencies(client, seconds / LATENCY_RUNS));
  for (const [i, variant] of VARIANTS.entries()) {
    say(`${variant.name}, one call at a time: latency p50 ${number(median(runs.map((run) => run[i] ?? NaN)))} ms`);
    if (i === 0) continue;
    const ratios = runs.map((run) => (run[i] ?? NaN) / (run[0] ?? NaN));
    const name = `    relative to a put (${spread(ratios)})`;
    row({ name, unit: "x", measured: median(ratios), goal: variant.ratioGoal, better: "less" });
    const measured = await entriesPerCall(client, variant);
    row({ name: "    raft entries", unit: "each", measured, goal: variant.entriesGoal, better: "less" });
  }
}

sayMachine(`transactions: ${REGIONS} regions led by 3 stores on this machine`);
await withCluster(async ({ client, cluster }) => {
  await makeRegions(client.admin, REGIONS);
  await spreadOverLeaders(client);
  await reportLatencies(client);
  // Unlike `client`, these have the default timeout.
  const open = (): Promise<RheaClient> => connect({ pd: cluster.status().pd });
  const clients = await Promise.all([open(), open(), ...Array.from({ length: CLIENTS - 2 }, open)] as const);
  try {
    await compareLayouts(independentWriters(clients[0], clients[1]), regionPrefixes, seconds);
    for (const load of [readers(clients[0]), writers([clients[0]]), writers(clients)])
      await compareLayouts(load, regionPrefixes, seconds);
  } finally {
    await Promise.all(clients.map((each) => each.close()));
  }
});
