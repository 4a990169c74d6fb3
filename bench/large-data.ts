/** `npm run bench -- large-data`: what a small application notices while its cluster grows to millions of keys. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { buildAt } from "./backup/programs.js";
import { withLoadProgram } from "./etcd/load-program.js";
import { etcdOf, type System } from "./etcd/subjects.js";
import { withCluster } from "./kv/subject.js";
import { DEFAULT_TIMEOUT, type Application } from "./large/application.js";
import { diskMiB, storesOf, sum } from "./large/monitor.js";
import { BULK_RANGE, MIB } from "./large/rows.js";
import { atLeast, atMost, attempt, withScenario, type Scenario } from "./large/scenario.js";
import { say, sayMachine, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "10000000" },
    "value-bytes": { type: "string", default: "100" },
    "region-mib": { type: "string", default: "96" },
    seconds: { type: "string", default: "10" },
    settle: { type: "string", default: "60" },
    etcd: { type: "string" },
    baseline: { type: "string" },
    "load-only": { type: "boolean", default: false },
    "skip-current": { type: "boolean", default: false },
  },
});
const keys = wholeNumber("keys", flags.keys);
const data = { valueBytes: wholeNumber("value-bytes", flags["value-bytes"]), isAscending: false };
const regionMiB = wholeNumber("region-mib", flags["region-mib"]);
const seconds = wholeNumber("seconds", flags.seconds);
const settleMs = 1000 * wholeNumber("settle", flags.settle);
const [tenth, warmup] = [Math.ceil(keys / 10), seconds / 3];
const spec = { regions: { maxBytes: regionMiB * MIB } };

const OPS = ["get", "put"] as const;
const OUTSTANDING = 256;
const ETCD_BATCH = 1_000;
const ETCD_FLAGS = [`--quota-backend-bytes=${2 ** 33}`, `--max-txn-ops=${ETCD_BATCH}`];

/** This checkout's keys per second at the full size, as far as they have been measured. */
const current: { load?: number; get?: number; put?: number } = {};

const idle = (scenario: Scenario, name: string, ms = 1000 * seconds) => scenario.phase(name, () => sleep(ms));

function compareP50(name: string, after: Application, before: Application): void {
  for (const op of OPS) atMost(`${op} p50, ${name}`, after[op].quantile(0.5) / before[op].quantile(0.5), "x", 1.5);
}

async function measurePeaks(scenario: Scenario, count: number): Promise<Record<"get" | "put", number>> {
  const rates = { get: NaN, put: NaN };
  for (const kind of OPS) {
    const name = `${OUTSTANDING} ${kind}s at ${count} keys`;
    await scenario.phase(name, async () => {
      await scenario.bulk.run({ kind, keys: count, load: { outstanding: OUTSTANDING, seconds: warmup } });
      rates[kind] = await scenario.bulk.run({ kind, keys: count, load: { outstanding: OUTSTANDING, seconds } });
    });
    atLeast(name, rates[kind], "/s");
  }
  return rates;
}

/** Loads all keys, with a pause after the first tenth. */
async function grow(scenario: Scenario) {
  const load = (name: string, from: number, to: number) =>
    scenario.phase(`load, ${name}`, () => scenario.bulk.run({ kind: "load", from, to }));
  scenario.isSizeKnown = true;
  const early = await load("first tenth", 0, tenth);
  atLeast("load rate, first tenth", early.result, "keys/s");
  reportSizes(scenario, "first tenth");
  await idle(scenario, "pause");
  const peaksAtTenth = await measurePeaks(scenario, tenth);
  const middle = await load("middle", tenth, keys - tenth);
  const late = await load("last tenth", keys - tenth, keys);
  const rate = keys / (early.seconds + middle.seconds + late.seconds);
  atLeast("load rate", rate, "keys/s");
  compareP50("late in the load / early", late.application, early.application);
  reportSizes(scenario, "rest of the load");
  return { rate, peaksAtTenth };
}

function reportSizes({ sizeRatios, monitor }: Scenario, when: string): void {
  const ratios = sizeRatios.splice(0);
  atLeast(`PD's size / true size, ${when}, min`, Math.min(...ratios), "x", 0.8);
  atMost(`PD's size / true size, ${when}, max`, Math.max(...ratios), "x", 1.2);
  atMost("largest region so far", monitor.largestRegionMiB, "MiB", 2 * regionMiB);
}

async function deleteAll(scenario: Scenario): Promise<void> {
  const { subject } = scenario;
  const engineMiB = async (): Promise<number> =>
    sum(await Promise.all(storesOf(subject).map(({ dataPath }) => diskMiB(join(dataPath, "data/leveldb")))));
  const before = await engineMiB();
  atMost("disk usage of the engines", before, "MiB");
  scenario.isSizeKnown = false;
  await attempt(async () => {
    const call = await scenario.phase("deleteRange", () => subject.client.deleteRange(...BULK_RANGE, DEFAULT_TIMEOUT));
    atMost("deleteRange", call.seconds, "s", DEFAULT_TIMEOUT.timeoutMs / 1000);
    for await (const { key } of subject.client.iterator({ prefix: BULK_RANGE[0] }))
      throw new Error(`${Buffer.from(key).toString()} was not deleted`);
  });
  const waited = await scenario.phase("after deleteRange", async () => {
    const deadlineMs = performance.now() + 3 * settleMs;
    do await sleep(2_000);
    while (performance.now() < deadlineMs && (await engineMiB()) > before / 10);
  });
  atMost(`disk usage of the engines, ${Math.round(waited.seconds)} s later`, await engineMiB(), "MiB", before / 10);
}

async function measureCurrent(scenario: Scenario): Promise<void> {
  await scenario.addApplication();
  await idle(scenario, "warm-up");
  const empty = await idle(scenario, "empty");
  const { rate, peaksAtTenth } = await grow(scenario);
  current.load = rate;
  await idle(scenario, "settle", settleMs);
  compareP50("after the load / empty", (await idle(scenario, "loaded")).application, empty.application);
  // Reads make LevelDB compact the tables that the load has left, which slows them until it is done.
  const reads = { outstanding: OUTSTANDING, seconds: settleMs / 1000 };
  await scenario.phase("settle under reads", () => scenario.bulk.run({ kind: "get", keys, load: reads }));
  const peaks = await measurePeaks(scenario, keys);
  Object.assign(current, peaks);
  atLeast("gets, all keys / a tenth", peaks.get / peaksAtTenth.get, "x", 0.5);
  atLeast("puts, all keys / a tenth", peaks.put / peaksAtTenth.put, "x", 0.7);
  reportSizes(scenario, "after the load");
  await deleteAll(scenario);
  atMost("elections", scenario.monitor.elections, "", 0);
}

async function measureLoad(scenario: Scenario): Promise<void> {
  await scenario.addApplication();
  const { result } = await scenario.phase("load", () => scenario.bulk.run({ kind: "load", from: 0, to: keys }));
  current.load = result;
  atLeast("load rate", result, "keys/s");
  atMost("elections", scenario.monitor.elections, "", 0);
}

async function measureBaseline(scenario: Scenario): Promise<void> {
  await scenario.addApplication();
  const { rate } = await grow(scenario);
  if (current.load !== undefined) atLeast("load rate / the baseline's", current.load / rate, "x", 2);
}

function measureEtcd(etcd: System): Promise<void> {
  const options = { keys, "bulk-keys": true, batch: ETCD_BATCH, "value-size": data.valueBytes, seconds, warmup };
  return withLoadProgram((run) =>
    etcd.use(async (subject) => {
      for (const op of OPS) {
        const [cell] = await run(subject, { ...options, ops: op, outstanding: OUTSTANDING, prefill: op === OPS[0] });
        const [rate, ours] = [cell?.opsPerSec ?? NaN, current[op]];
        atLeast(`${etcd.name}: ${OUTSTANDING} ${op}s`, rate, "/s");
        atMost(`${etcd.name}: failed ${op}s`, cell?.errors ?? NaN, "", 0);
        if (ours !== undefined) atLeast(`${op}s / etcd's`, ours / rate, "x", 4);
      }
    }),
  );
}

// Wrong flags are refused before anything runs.
const { baseline } = flags;
const programs = baseline !== undefined && buildAt(baseline).programs;
const etcd = flags.etcd !== undefined && etcdOf(flags.etcd, ETCD_FLAGS);
const measure = flags["load-only"] ? measureLoad : measureCurrent;

sayMachine(`${keys} keys with values of ${data.valueBytes} bytes`);
if (!flags["skip-current"]) await attempt(() => withCluster((subject) => withScenario(subject, data, measure), spec));
if (etcd) {
  say(`\n${etcd.name}`);
  await attempt(() => measureEtcd(etcd));
}
if (programs) {
  say(`\nbaseline ${baseline}`);
  await withCluster((subject) => withScenario(subject, data, measureBaseline), spec, { programs });
}
