/** A lightly loaded tenant on each API: alone, and beside a flood on each API. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { createValues, runLoad } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { loaderArguments, runLoader, type Result, type Settings } from "./loader.js";
import { withMixedCluster, type MixedCluster } from "./mixed-cluster.js";

export const APIS = ["etcd", "native"] as const;
type Api = (typeof APIS)[number];

const NATIVE_FLOOD = fileURLToPath(new URL("../tenants-flood.ts", import.meta.url));
/** As in the Go load generator. */
const WORKLOAD = { objects: 150, objectBytes: 2048, timeoutMs: 10_000 } as const;
const CELL_WARMUP_SECONDS = 2;

interface Context extends Settings, MixedCluster {
  /** The quiet user's. */
  readonly client: RheaClient;
  /** The quiet tenant's pairs per second. */
  readonly rate: number;
}

async function quietNative({ client, rate, warmup, seconds }: Context): Promise<Result> {
  const nextValue = createValues(WORKLOAD.objectBytes);
  const keyOf = (i: number) => `quiet/${i % WORKLOAD.objects}`;
  await Promise.all(Array.from({ length: WORKLOAD.objects }, (_, i) => client.put(keyOf(i), nextValue())));
  let [pairs, failures] = [0, 0];
  const pair = async (key: string) => {
    const old = await client.get(key);
    if (old === undefined || !(await client.compareAndPut(key, old, nextValue()))) failures++;
  };
  const operation = { call: () => pair(keyOf(pairs++)).catch(() => failures++) };
  await runLoad({ perSecond: rate, seconds: warmup }, operation);
  const { p50Ms, p99Ms } = await runLoad({ perSecond: rate, seconds }, operation);
  return { p50ms: p50Ms, p99ms: p99Ms, failures };
}

async function quietEtcd(context: Context): Promise<Result> {
  const flags = [`-rate=${context.rate}`, ...context.quiet.loaderFlags];
  const { p50ms, p99ms, failures, eventsMissing } = await runLoader({ ...context, ...context.servers, flags });
  return { p50ms, p99ms, failures, eventsMissing };
}

const QUIET = { etcd: quietEtcd, native: quietNative } as const;

/** The flood has its own process, so that it does not delay the quiet tenant's client. */
async function besideFlood(floodApi: Api, quietApi: Api, context: Context): Promise<Result> {
  const { loader, servers, flood } = context;
  const args =
    floodApi === "etcd"
      ? loaderArguments({ ...context, ...servers, flags: ["-mode=flood", ...flood.loaderFlags] })
      : [...process.execArgv, "--v8-pool-size=1", NATIVE_FLOOD, JSON.stringify(flood.native)];
  const child = spawn(floodApi === "etcd" ? loader : process.execPath, args, { stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(child, "exit");
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const readTotals = async () => {
    child.stdin.write("\n");
    const line = await lines.next();
    if (line.done === true) throw new Error(`the ${floodApi} flood ended early`);
    return { ...(JSON.parse(line.value) as { puts: number; failures: number }), atMs: performance.now() };
  };
  try {
    const before = await readTotals();
    const result = await QUIET[quietApi](context);
    const after = await readTotals();
    const floodPerSec = ((after.puts - before.puts) * 1000) / (after.atMs - before.atMs);
    return { ...result, floodPerSec, floodFailures: after.failures };
  } finally {
    child.kill();
    await ended;
  }
}

export function cellName(quietApi: Api, floodApi: Api | "none"): string {
  return `mixed:quiet=${quietApi}:flood=${floodApi}`;
}

export function mixed(settings: Settings, rate: number, record: (name: string, result: Result) => void): Promise<void> {
  return withMixedCluster(settings.storeCores, async (cluster) => {
    const client = await connect({ ...cluster.quiet.native, timeoutMs: WORKLOAD.timeoutMs });
    const { warmup, seconds } = settings;
    const context = { ...settings, ...cluster, client, rate, warmup: Math.min(warmup, CELL_WARMUP_SECONDS) };
    try {
      for (const api of APIS) await besideFlood(api, api, { ...context, warmup: 0, seconds: warmup / 2 });
      for (const api of APIS) record(cellName(api, "none"), await QUIET[api]({ ...context, seconds: seconds / 3 }));
      for (const flood of APIS)
        for (const quiet of APIS) record(cellName(quiet, flood), await besideFlood(flood, quiet, context));
    } finally {
      await client.close();
    }
  });
}
