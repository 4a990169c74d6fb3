/** `npm run bench -- cold-reads`: how much reads that miss the cache delay those that hit it. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { runLoad, type Load } from "@rhea/cli/load";
import { median } from "./kv/results.js";
import { withCluster } from "./kv/subject.js";
import { limitMemory, limitReads, oomKills } from "./large/limits.js";
import { MIB, bulkKey } from "./large/rows.js";
import { atLeast, atMost, withScenario, type Scenario } from "./large/scenario.js";
import { number, say, sayMachine, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    "memory-mib": { type: "string", default: "1024" },
    mib: { type: "string" },
    "value-bytes": { type: "string", default: "1000" },
    iops: { type: "string", default: "3000" },
    mbps: { type: "string", default: "125" },
    readers: { type: "string", default: "256" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "10" },
    settle: { type: "string", default: "20" },
  },
});
const memoryMiB = wholeNumber("memory-mib", flags["memory-mib"]);
const dataMiB = wholeNumber("mib", flags.mib ?? String(2 * memoryMiB));
const data = { valueBytes: wholeNumber("value-bytes", flags["value-bytes"]), isAscending: true };
const readerCounts = flags.readers.split(",").map((count) => wholeNumber("readers", count));
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);
const settleMs = 1000 * wholeNumber("settle", flags.settle);
const keys = Math.ceil((dataMiB * MIB) / data.valueBytes);
const reads = limitReads(wholeNumber("iops", flags.iops), wholeNumber("mbps", flags.mbps));
const memory = limitMemory(memoryMiB);

/** The cached keys are spread over all regions, and each is read several times a second. */
const CACHED = { keys: 64, stride: Math.floor(keys / 64) };
const PROBES_PER_SECOND = 200;

const diskReads = () => ({
  count: reads.total("blkio.throttle.io_serviced", "Read"),
  bytes: reads.total("blkio.throttle.io_service_bytes", "Read"),
});

/** Times gets of the cached keys while the bulk client reads all keys, or the cached ones too. */
async function probeBeside(scenario: Scenario, kind: "cold" | "cached", load: Load) {
  let next = 0;
  const call = () => scenario.subject.client.get(bulkKey(data, CACHED.stride * (next++ % CACHED.keys)));
  await Promise.all(Array.from({ length: CACHED.keys }, call));
  const before = diskReads();
  const [perSecond, { p50Ms, p99Ms }] = await Promise.all([
    scenario.bulk.run({ kind: "get", ...(kind === "cold" ? { keys } : CACHED), load }),
    runLoad({ perSecond: PROBES_PER_SECOND, seconds: load.seconds }, { call }),
  ]);
  const [after, { done }] = [diskReads(), scenario.bulk.latest];
  const [count, kib] = [(after.count - before.count) / done, (after.bytes - before.bytes) / 1024 / done];
  const others = `${number(perSecond)} ${kind} gets/s (${number(count)} disk reads and ${number(kib)} KiB each)`;
  say(`cached keys beside ${others}: p50 ${number(p50Ms)} ms, p99 ${number(p99Ms)} ms`);
  return { perSecond, p99Ms };
}

async function measure(scenario: Scenario): Promise<void> {
  const { bulk, subject, monitor } = scenario;
  const loaded = await scenario.phase("load", () => bulk.run({ kind: "load", from: 0, to: keys }));
  atLeast("load rate", loaded.result, "keys/s");
  await scenario.phase("settle", () => sleep(settleMs));
  reads.apply(subject.cluster.status());
  await scenario.phase("warm-up", () => probeBeside(scenario, "cached", { outstanding: 16, seconds: seconds / 2 }));
  for (const outstanding of readerCounts) {
    const ratios: number[] = [];
    await scenario.phase(`${outstanding} readers`, async () => {
      while (ratios.length < rounds) {
        const cold = await probeBeside(scenario, "cold", { outstanding, seconds });
        const cached = await probeBeside(scenario, "cached", { perSecond: cold.perSecond, seconds });
        ratios.push(cold.p99Ms / cached.p99Ms);
      }
    });
    atMost(`p99 beside ${outstanding} cold readers / cached reads`, median(ratios), "x", 2);
  }
  atMost("elections", monitor.elections, "", 0);
}

sayMachine(`${dataMiB} MiB; each store has ${memoryMiB} MiB, ${flags.iops} IOPS and ${flags.mbps} MB/s`);
try {
  await withCluster((subject) => withScenario(subject, data, measure), {}, { onStatus: memory.apply });
} finally {
  atMost("stores killed for memory", oomKills(memory), "", 0);
  if (oomKills(memory) > 0) process.exitCode = 1;
}
