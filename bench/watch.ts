/**
 * `npm run bench -- watch [--rounds N] [--seconds N]`: what watchers cost those who write, what idle ones cost a store,
 * and how soon an event comes. A region goes on recording after its watchers have left, so each variant has a region of
 * its own.
 */
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { runLoad, type Operation } from "@rhea/cli/load";
import type { RheaClient, Watch } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { makeRegions } from "./kv/regions.js";
import { median } from "./kv/results.js";
import { measure, storesMiB, withCluster, type Subject } from "./kv/subject.js";
import { keyOf, prepareWorkload } from "./kv/workload.js";
import { withCpu } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const OUTSTANDING = 256;
const IDLE = 1_000;
const CROWD = 10_000;
/** An idle watcher asks again after so long. */
const PERIOD_SECONDS = 10;
const EVENTS_WITHIN_MS = 60_000;
/** Each prefix lies in another third of the key space. */
const VARIANTS = [
  { name: "no watcher", prefix: "1/", watchers: 0, previous: false },
  { name: "1,000 idle", prefix: "7/", watchers: IDLE, previous: false },
  { name: "1,000 idle, previous", prefix: "d/", watchers: IDLE, previous: true },
] as const;
const WATCHED = VARIANTS[1].prefix;

const { values: flags } = parseArgs({
  options: { rounds: { type: "string", default: "6" }, seconds: { type: "string", default: "1" } },
});
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);

/** Keys between those that the workload writes. */
const idleKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${keyOf(i)}/idle`);

/** Watches of one key each, whose loops run. */
class Audience {
  readonly #watches: Watch[] = [];
  readonly #loops: Promise<void>[] = [];
  #owed: { count: number; readonly value: string; readonly end: () => void } | undefined;

  async begin(client: RheaClient, keys: readonly string[], previous = false): Promise<this> {
    this.#watches.push(...(await Promise.all(keys.map((key) => client.watch({ key, previous })))));
    this.#loops.push(...this.#watches.map((watch) => this.#follow(watch)));
    return this;
  }

  /** Gives the ms from the start of `write` until every watch has seen this value. */
  async sees(value: string, write: () => Promise<unknown>): Promise<number> {
    const beganMs = performance.now();
    let timer: NodeJS.Timeout | undefined;
    const seen = new Promise<number>((resolve, reject) => {
      const owed = { count: this.#watches.length, value, end: () => resolve(performance.now() - beganMs) };
      this.#owed = owed;
      timer = globalThis.setTimeout(() => reject(new Error(`${owed.count} watchers got no event`)), EVENTS_WITHIN_MS);
    });
    const [ms] = await Promise.all([seen, write()]).finally(() => clearTimeout(timer));
    return ms;
  }

  async close(): Promise<void> {
    for (const watch of this.#watches) watch.close();
    await Promise.all(this.#loops);
  }

  async #follow(watch: Watch): Promise<void> {
    for await (const { key, value } of watch) {
      const owed = this.#owed;
      if (owed === undefined || owed.value !== value?.toString()) throw new Error(`a stray event of ${String(key)}`);
      if (--owed.count === 0) owed.end();
    }
  }
}

/** Rounds take turns in their order; a variant is compared with the round's own run without watchers. */
async function costToWriters(subject: Subject, watching: RheaClient): Promise<void> {
  const cells = [];
  for (const variant of VARIANTS) {
    const put: Operation = (await prepareWorkload(subject.client, { prefix: variant.prefix })).put;
    await runLoad({ outstanding: 1, seconds: 0.5 }, put);
    await runLoad({ outstanding: OUTSTANDING, seconds: 0.5 }, put);
    cells.push({ ...variant, put, runs: [] as Record<"p50Ms" | "perSecond" | "cpuUs", number>[] });
  }
  for (let round = 0; round < rounds; round++) {
    const first = round % cells.length;
    for (const { prefix, watchers, previous, put, runs } of [...cells.slice(first), ...cells.slice(0, first)]) {
      const audience = await new Audience().begin(watching, idleKeys(prefix, watchers), previous);
      const { p50Ms } = await runLoad({ outstanding: 1, seconds }, put);
      const { perSecond, cpuUs } = await measure(subject, { outstanding: OUTSTANDING, seconds }, put);
      runs.push({ p50Ms, perSecond, cpuUs });
      await audience.close();
    }
  }
  const plain = cells[0]?.runs ?? [];
  for (const { name, watchers, previous, runs } of cells) {
    const of = (figure: keyof (typeof runs)[number]): number => median(runs.map((run) => run[figure]));
    row({ name: `lone put p50, ${name}`, unit: "ms", measured: of("p50Ms"), better: "less" });
    if (watchers > 0) {
      const measured = median(runs.map(({ p50Ms }, round) => (100 * p50Ms) / (plain[round]?.p50Ms ?? NaN)));
      row({ name: "    against no watcher", unit: "%", measured, goal: previous ? undefined : 110, better: "less" });
    }
    say(`    ${OUTSTANDING} at a time: ${number(of("perSecond"))} puts/s, ${number(of("cpuUs"))} us of CPU each`);
  }
}

async function timeToEvent({ client }: Subject, watching: RheaClient, watchers: number): Promise<void> {
  const key = `${WATCHED}seen-by-${watchers}`;
  const audience = await new Audience().begin(watching, new Array<string>(watchers).fill(key));
  const timesMs: number[] = [];
  for (const endMs = performance.now() + 2_000 * seconds; performance.now() < endMs;) {
    const value = String(timesMs.length);
    timesMs.push(await audience.sees(value, () => client.put(key, value)));
    // For the watchers to be waiting again.
    await setTimeout(1 + watchers / 20);
  }
  await audience.close();
  row({ name: `put to event p50, last of ${number(watchers)}`, unit: "ms", measured: median(timesMs), better: "less" });
}

async function crowd(subject: Subject, watching: RheaClient): Promise<void> {
  const keys = idleKeys(WATCHED, CROWD);
  const [beforeMiB, beganMs] = [storesMiB(subject), performance.now()];
  const audience = await new Audience().begin(watching, keys);
  const name = `${number(CROWD)} watchers on one store`;
  row({ name: `${name}: begin`, unit: "ms", measured: performance.now() - beganMs, better: "less" });
  // One whole period, in which each asks again once.
  await setTimeout(1_000);
  const { used } = await withCpu(new Map([...subject.stores, ["client", process.pid]]), () =>
    setTimeout(PERIOD_SECONDS * 1000),
  );
  const shares = [...used].map(([who, us]) => `${who} ${number(us / PERIOD_SECONDS / 10_000)} %`);
  say(`    idle CPU: ${shares.join(", ")}`);
  say(`    memory of all stores: ${number(beforeMiB)} MiB before, ${number(storesMiB(subject))} MiB with them`);
  const measured = await audience.sees("1", () => subject.client.putAll(keys.map((key) => ({ key, value: "1" }))));
  row({ name: `${name}: an event each`, unit: "ms", measured, better: "less" });
  await audience.close();
}

sayMachine("watch: three regions, 3 stores on this machine");
await withCluster(async (subject) => {
  await makeRegions(subject.client.admin, VARIANTS.length);
  const watching = await connect({ pd: subject.cluster.status().pd, timeoutMs: 30_000 });
  try {
    // This runs first, before other loads have grown the stores' memory.
    await crowd(subject, watching);
    for (const watchers of [1, IDLE]) await timeToEvent(subject, watching, watchers);
    await costToWriters(subject, watching);
  } finally {
    await watching.close();
  }
});
