/**
 * `npm run bench -- locks [--seconds N] [--concurrency N]`: pairs of lock and unlock, of acquirers with a lock each and
 * of all with the same.
 */
import { parseArgs } from "node:util";
import type { Lock } from "@rhea/client";
import { measure, withCluster, type Subject } from "./kv/subject.js";
import { runLoad, type Operation } from "@rhea/cli/load";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const WARM_UP_SECONDS = 2;

const { values: flags } = parseArgs({
  options: { seconds: { type: "string", default: "5" }, concurrency: { type: "string", default: "256" } },
});
const seconds = wholeNumber("seconds", flags.seconds);
const concurrency = wholeNumber("concurrency", flags.concurrency);

/** Each call takes an idle acquirer. Fails if a lock has two holders, or its token does not rise. */
function pairs({ client }: Subject, acquirers: number, locks: number): Operation {
  const states = Array.from({ length: locks }, () => ({ token: 0, holder: undefined as Lock | undefined }));
  const idle = Array.from({ length: acquirers }, (_, i) => ({
    lock: client.lock(`bench/lock/${i % locks}`, { leaseMs: 10_000 }),
    state: states[i % locks],
  }));
  return {
    async call() {
      const one = idle.pop();
      if (one?.state === undefined) throw new Error("more calls than acquirers");
      const { lock, state } = one;
      await lock.lock();
      if (lock.fencingToken <= state.token) throw new Error(`token ${lock.fencingToken} after ${state.token}`);
      if (state.holder !== lock && state.holder?.isHeld === true) throw new Error("a lock has two holders");
      state.token = lock.fencingToken;
      state.holder = lock;
      await lock.unlock();
      idle.push(one);
    },
  };
}

async function report(subject: Subject, name: string, acquirers: number, locks: number, goal?: number): Promise<void> {
  const before = subject.client.stats().operations;
  const result = await measure(subject, { outstanding: acquirers, seconds }, pairs(subject, acquirers, locks));
  const requests = (subject.client.stats().operations - before) / result.operations;
  row({ name: `lock pairs, ${name}`, unit: "/s", measured: result.perSecond, goal, better: "more" });
  const latency = `latency p50 ${number(result.p50Ms)} ms, p99 ${number(result.p99Ms)} ms`;
  say(`    ${latency}; per pair ${number(requests)} requests and ${number(result.cpuUs)} us of CPU`);
}

sayMachine("locks: one region, 3 stores on this machine");
await withCluster(async (subject) => {
  await runLoad({ outstanding: concurrency, seconds: WARM_UP_SECONDS }, pairs(subject, concurrency, concurrency));
  await report(subject, `${concurrency} acquirers, a lock each`, concurrency, concurrency, 5_000);
  await report(subject, "1 acquirer", 1, 1);
  await report(subject, `${concurrency} acquirers of one lock`, concurrency, 1);
});
