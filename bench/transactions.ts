/** `npm run bench -- transactions [--seconds N]`: the latency and raft entries of a transaction over one, two and three regions, beside a put's. */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RheaClient } from "@rhea/client";
import { makeRegions } from "./kv/regions.js";
import { median } from "./kv/results.js";
import { withCluster } from "./kv/subject.js";
import { splitKeys } from "./kv/workload.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const REGIONS = 3;
const REGION_PREFIXES = ["0", ...splitKeys(REGIONS)];
const VALUE = randomBytes(100);
const WARM_UP_SECONDS = 5;
const COUNTED_CALLS = 50;
/** Intents are resolved after the response. Without a pause, that work would slow the next variant's calls. */
const SETTLE_MS = 30;
const CALLS_PER_ROUND = 20;

const { values: flags } = parseArgs({ options: { seconds: { type: "string", default: "15" } } });
const seconds = wholeNumber("seconds", flags.seconds);

interface Variant {
  readonly name: string;
  readonly call: (client: RheaClient) => Promise<unknown>;
  readonly entriesGoal?: number;
  readonly ratioGoal?: number;
}

let keyCount = 0;
const newKey = (region: number): string => `${REGION_PREFIXES[region] ?? ""}/${keyCount++}`;

/** Checks and writes three new keys. */
const transactionOver = (regions: number) => async (client: RheaClient) => {
  const txn = client.atomic();
  for (const key of [0, 1, 2].map((i) => newKey(i % regions))) txn.check(key, undefined).put(key, VALUE);
  if (!(await txn.commit()).ok) throw new Error("the check of an unused key failed");
};

const VARIANTS: readonly Variant[] = [
  { name: "put", call: (client) => client.put(newKey(0), VALUE) },
  { name: "1 region", call: transactionOver(1), entriesGoal: 1 },
  { name: "2 regions", call: transactionOver(2), ratioGoal: 4 },
  { name: "3 regions", call: transactionOver(3) },
];

/** The variants alternate, so that all meet the same machine. Returns their median latencies in ms. */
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

sayMachine("transactions: one call at a time, 3 regions led by 3 stores on this machine");
await withCluster(async ({ client }) => {
  await makeRegions(client.admin, REGIONS);
  await measureLatencies(client, WARM_UP_SECONDS);
  const latencies = await measureLatencies(client, seconds);
  for (const [i, variant] of VARIANTS.entries()) {
    const [putMs = NaN, ownMs = NaN] = [latencies[0], latencies[i]];
    say(`${variant.name}: latency p50 ${number(ownMs)} ms`);
    if (i === 0) continue;
    row({ name: "    relative to a put", unit: "x", measured: ownMs / putMs, goal: variant.ratioGoal, better: "less" });
    const measured = await entriesPerCall(client, variant);
    row({ name: "    raft entries", unit: "each", measured, goal: variant.entriesGoal, better: "less" });
  }
});
