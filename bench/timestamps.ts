/**
 * `npm run bench -- timestamps [--seconds N]`: timestamps per second from a PD of three members, one by one and in
 * batches.
 */
import { parseArgs } from "node:util";
import { measure, withCluster, type Subject } from "./kv/subject.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({ options: { seconds: { type: "string", default: "5" } } });
const seconds = wholeNumber("seconds", flags.seconds);

/** Fails if a timestamp is not above all that were received before its call. */
async function report(subject: Subject, outstanding: number, count: number, goal?: number): Promise<void> {
  let highest = 0n;
  const more = BigInt(count - 1);
  const call = async (): Promise<void> => {
    const before = highest;
    const first = await subject.client.getTimestamps(count);
    if (first <= before) throw new Error(`timestamp ${first} after ${before}`);
    if (first + more > highest) highest = first + more;
  };
  const { perSecond, p50Ms, p99Ms, cpuUs } = await measure(subject, { outstanding, seconds }, { call });
  const name = `timestamps, ${outstanding} calls of ${count} at a time`;
  row({ name, unit: "/s", measured: perSecond * count, goal, better: "more" });
  say(`    latency p50 ${number(p50Ms)} ms, p99 ${number(p99Ms)} ms; ${number(cpuUs)} us of CPU per call`);
}

sayMachine("timestamps: 3 PD members and 3 stores on this machine");
async function reportAll(subject: Subject): Promise<void> {
  await report(subject, 8_192, 1);
  await report(subject, 256, 100, 1_000_000);
  await report(subject, 1, 1);
}

await withCluster(reportAll, { pd: { replicas: 3 } });
