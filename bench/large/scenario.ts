/** Runs the phases of a benchmark beside the application, and prints the cluster's state during and after each. */
import { statfsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { LocalSubject } from "../kv/subject.js";
import { number, row, say } from "../report.js";
import { APPLICATION_BYTES, Application, prepareApplication } from "./application.js";
import { BulkClient } from "./bulk-client.js";
import { Monitor, diskMiB, storesOf, sum } from "./monitor.js";
import { MIB, ROW_OVERHEAD_BYTES, bulkKey, type DataSet } from "./rows.js";

const POLL_MS = 2_000;
const PROGRESS_MS = 20_000;

export const atMost = (name: string, measured: number, unit = "", goal?: number): void =>
  row({ name, measured, unit, goal, better: "less" });
export const atLeast = (name: string, measured: number, unit = "", goal?: number): void =>
  row({ name, measured, unit, goal, better: "more" });

/** Returns whether `work` succeeded. A failure is printed and sets the exit code, but does not end the benchmark. */
export async function attempt(work: () => Promise<unknown>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    say(`FAILED: ${String(error)}`);
    process.exitCode = 1;
    return false;
  }
}

interface Phase<T> {
  readonly result: T;
  readonly seconds: number;
  readonly application: Application;
}

export class Scenario {
  readonly subject: LocalSubject;
  readonly bulk: BulkClient;
  readonly monitor: Monitor;
  /** The application's failed calls in all phases. */
  failures = 0;
  /** PD's total size divided by that of the acknowledged rows, at each poll while `isSizeKnown`. */
  readonly sizeRatios: number[] = [];
  isSizeKnown = false;
  hasApplication = false;
  readonly #rowBytes: number;

  constructor(subject: LocalSubject, data: DataSet) {
    this.subject = subject;
    this.bulk = new BulkClient(subject.cluster.status().pd, data);
    this.monitor = new Monitor(subject);
    this.#rowBytes = bulkKey(data, 0).length + data.valueBytes + ROW_OVERHEAD_BYTES;
  }

  /** The application then runs in every phase. */
  async addApplication(): Promise<void> {
    await prepareApplication(this.subject.client);
    this.hasApplication = true;
  }

  async phase<T>(name: string, work: () => Promise<T>): Promise<Phase<T>> {
    const [beginMs, application, ended] = [performance.now(), new Application(), new AbortController()];
    const [electionsBefore, bulkBefore] = [this.monitor.elections, this.bulk.latest];
    const seconds = (): number => (performance.now() - beginMs) / 1000;
    const print = async (state: string): Promise<void> => {
      const { latest } = this.bulk;
      const parts = [
        latest !== bulkBefore && `${number(latest.done)} keys, ${latest.failures - bulkBefore.failures} calls failed`,
        this.hasApplication && application.describe(),
        `${this.monitor.elections - electionsBefore} elections`,
      ];
      const calls = `${name} (${state} ${number(seconds())} s): ${parts.filter(Boolean).join("; ")}`;
      say(`    ${calls}\n        ${await this.#describeCluster()}`);
    };
    const observe = async (): Promise<void> => {
      while (await sleep(POLL_MS, true, { signal: ended.signal }).catch(() => false)) await this.#poll();
      await this.#poll();
    };
    const [observing, timer] = [observe(), setInterval(() => void print("running for"), PROGRESS_MS)];
    if (this.hasApplication) application.start(this.subject.client);
    try {
      return { result: await work(), seconds: seconds(), application };
    } finally {
      clearInterval(timer);
      ended.abort();
      await Promise.all([application.stop(), observing]);
      this.failures += application.failures;
      await print("ended after");
    }
  }

  async #poll(): Promise<void> {
    try {
      await this.monitor.poll();
      const trueMiB = (APPLICATION_BYTES + this.bulk.latest.loaded * this.#rowBytes) / MIB;
      if (this.isSizeKnown) this.sizeRatios.push(sum(this.monitor.regionsMiB) / trueMiB);
    } catch (error) {
      say(`    polling PD failed: ${String(error)}`);
    }
  }

  async #describeCluster(): Promise<string> {
    const [stores, { regionsMiB }] = [storesOf(this.subject), this.monitor];
    const list = (values: readonly number[]): string => values.map(Math.round).join("/");
    const ratio = this.isSizeKnown ? ` (${number(this.sizeRatios.at(-1) ?? NaN)} of the true size)` : "";
    const { bavail, bsize } = statfsSync(this.subject.cluster.dataDir);
    return [
      `PD: ${number(sum(regionsMiB))} MiB${ratio} in ${regionsMiB.length} regions`,
      `largest ${number(Math.max(...regionsMiB))} MiB`,
      `peers ${list(stores.map(({ regions = 0 }) => regions))}`,
      `anonymous ${list(this.monitor.anonymousMiB())} MiB`,
      `disk ${list(await Promise.all(stores.map(({ dataPath }) => diskMiB(dataPath))))} MiB`,
      `free ${number((bavail * bsize) / 2 ** 30)} GiB`,
    ].join("; ");
  }
}

/** Prints the totals of all phases in the end, also after a failure. */
export async function withScenario<T>(
  subject: LocalSubject,
  data: DataSet,
  use: (scenario: Scenario) => Promise<T>,
): Promise<T> {
  const scenario = new Scenario(subject, data);
  try {
    await scenario.bulk.started;
    await scenario.monitor.poll();
    return await use(scenario);
  } finally {
    scenario.bulk.close();
    if (scenario.hasApplication) atMost("failed calls of the application", scenario.failures, "", 0);
    atMost("failed calls of the bulk client", scenario.bulk.latest.failures, "", 0);
    atMost("splits that timed out", scenario.monitor.splitTimeouts, "", 0);
    atMost("peak anonymous memory of a store", scenario.monitor.peakAnonymousMiB, "MiB");
  }
}
