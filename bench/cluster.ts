/**
 * `npm run bench` (or `npm run bench -- cluster`): starts a cluster of three stores as `npm start` does, measures,
 * prints goal and measured per line. Ends with exit code 1 if a figure is not even half met.
 *
 * `npm run bench -- --pd HOST:PORT[,...]` measures a running cluster instead (its processes' CPU and memory are unknown
 * then); `--seconds N` (default 5) per measurement, `--concurrency N` (default 256), `--value-bytes N` (default 100),
 * `--keys N` (default 10,000).
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { runLoad, type Operation } from "@rhea/cli/load";
import { connect } from "@rhea/client/env-node";
import { measure, withCluster, type Subject } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { residentBytes } from "./processes.js";
import { compareWithGoal, row, say, sayMachine, wholeNumber, type Figure } from "./report.js";

const IDLE_MS = 3_000;
const WARM_UP_SECONDS = 2;
const SINGLE_SECONDS = 2;

const { values: flags } = parseArgs({
  options: {
    pd: { type: "string" },
    seconds: { type: "string", default: "5" },
    concurrency: { type: "string", default: "256" },
    "value-bytes": { type: "string", default: "100" },
    keys: { type: "string", default: "10000" },
  },
});

const count = (name: "seconds" | "concurrency" | "value-bytes" | "keys"): number => wholeNumber(name, flags[name]);
const settings = {
  seconds: count("seconds"),
  concurrency: count("concurrency"),
  valueBytes: count("value-bytes"),
  keys: count("keys"),
};
const figures: Figure[] = [];

function note(figure: Figure): void {
  figures.push(figure);
  row(figure);
}

async function measureIdle(stores: ReadonlyMap<string, number>): Promise<void> {
  await sleep(IDLE_MS);
  for (const [name, pid] of stores) {
    const bytes = residentBytes(pid);
    if (bytes === undefined) continue;
    const measured = bytes / 1024 / 1024;
    note({ name: `memory of the idle store ${name}`, unit: "MiB", measured, goal: 150, better: "less" });
  }
}

async function measureAll(subject: Subject): Promise<void> {
  const { concurrency, seconds, valueBytes, keys } = settings;
  const report = async (name: string, operation: Operation, outstanding: number, goal?: number): Promise<void> => {
    const load = { outstanding, seconds: goal === undefined ? SINGLE_SECONDS : seconds };
    const { perSecond, p50Ms, p99Ms, longestPauseMs, cpuUs, cpuUsByProcess } = await measure(subject, load, operation);
    note({ name: `${name}, ${outstanding} at a time`, unit: "/s", measured: perSecond, goal, better: "more" });
    say(
      `    latency p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms; longest pause ${longestPauseMs.toFixed(0)} ms`,
    );
    const parts = cpuUsByProcess.map(([process, each]) => `${process} ${each.toFixed(1)}`);
    say(`    CPU per operation: ${cpuUs.toFixed(1)} us (${parts.join(", ")})`);
  };
  await measureIdle(subject.stores);
  // The prefix keeps the load away from the data of a running cluster.
  const { put, get } = await prepareWorkload(subject.client, { keys, valueBytes, prefix: "bench/" });
  const warmUp = { outstanding: concurrency, seconds: WARM_UP_SECONDS };
  await runLoad(warmUp, put);
  await report(`puts of ${valueBytes} bytes`, put, concurrency, 15_000);
  await runLoad(warmUp, get);
  await report("linearizable gets", get, concurrency, 60_000);
  await report("puts", put, 1);
  await report("linearizable gets", get, 1);
  const { messages, operations, retries } = subject.client.stats();
  say(`    ${(operations / messages).toFixed(1)} operations per message, ${retries} retries`);
}

if (flags.pd === undefined) {
  sayMachine("3 stores on this machine");
  await withCluster(async (subject) => {
    const measured = subject.firstPutSeconds;
    note({ name: "start of the cluster to the first put", unit: "s", measured, goal: 6, better: "less" });
    await measureAll(subject);
  });
} else {
  sayMachine(`cluster at ${flags.pd}`);
  const client = await connect({ pd: flags.pd.split(",") });
  await measureAll({ client, pids: new Map(), stores: new Map() }).finally(() => client.close());
}
const countOf = (verdict: string): number => figures.filter((each) => compareWithGoal(each) === verdict).length;
say(`${countOf("met")} met, ${countOf("half")} at least half, ${countOf("missed")} missed`);
process.exitCode = countOf("missed") === 0 ? 0 : 1;
