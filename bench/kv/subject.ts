/** The cluster under test: PD and three stores as real processes, and a client. */
import { mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { runLoad, type Load, type Operation } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";
import type { RheaCluster, RheaClusterSpec } from "@rhea/operator";
import type { LocalCluster } from "@rhea/operator/env-node";
import { HandCluster } from "../../e2e/harness/hand-cluster.js";
import { OperatedCluster, resource, type OperatedOptions } from "../../e2e/harness/local-cluster.js";
import { PD, TlsCluster } from "../../e2e/harness/tls-cluster.js";
import { residentBytes, withCpu } from "../processes.js";
import { say } from "../report.js";

export const STORES = 3;

export interface Subject {
  readonly client: RheaClient;
  /** The servers by name, as first started; empty where they are not known. */
  readonly pids: ReadonlyMap<string, number>;
  readonly stores: ReadonlyMap<string, number>;
}

export interface LocalSubject extends Subject {
  readonly cluster: LocalCluster;
  /** From the start of the cluster to the answer to its first put. */
  readonly firstPutSeconds: number;
}

/** A signal ends the process only when all nested runs have stopped. */
let stopsInProgress = 0;

/** Also stops on Ctrl-C, which does not reach the operator's processes. */
export async function runThenStop<T>(run: () => Promise<T>, stop: () => Promise<void>): Promise<T> {
  const onSignal = (signal: NodeJS.Signals) => {
    stopsInProgress++;
    void stop().finally(() => {
      if (--stopsInProgress === 0) process.exit(128 + constants.signals[signal]);
    });
  };
  process.on("SIGINT", onSignal).on("SIGTERM", onSignal);
  try {
    return await run();
  } finally {
    await stop();
    process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
  }
}

/** The RheaCluster of one PD member and three stores, with `more` in its spec. */
export function manifestOf(more: Partial<RheaClusterSpec>): RheaCluster {
  const spec = { pd: { replicas: 1 }, stores: { replicas: STORES }, ...more } as const;
  return resource("RheaCluster", "bench", spec);
}

/** Starts a cluster as `npm start` does, uses it and removes it. After a failure its folder stays. */
export async function withCluster<T>(
  use: (subject: LocalSubject) => Promise<T>,
  more: Partial<RheaClusterSpec> = {},
  options: OperatedOptions = {},
): Promise<T> {
  const beginMs = performance.now();
  const clientOptions = { timeoutMs: 30_000 };
  const local = new OperatedCluster({ source: { cluster: manifestOf(more) }, clientOptions, ...options });
  const cluster = await local.launch();
  let hasFailed = false;
  const run = async (): Promise<T> => {
    try {
      await cluster.until("PD has an address", 30_000, (status) => status.pd.length > 0);
      const client = await local.client();
      await client.put("bench/first", "1");
      const firstPutSeconds = (performance.now() - beginMs) / 1000;
      const { processes } = await cluster.ready(60_000);
      const pidsOf = (rows: typeof processes) => new Map(rows.map(({ name, pid = 0 }) => [name, pid]));
      const stores = pidsOf(processes.filter(({ role }) => role === "store"));
      return await use({ client, pids: pidsOf(processes), stores, cluster, firstPutSeconds });
    } catch (error) {
      hasFailed = true;
      for (const line of [...cluster.status().problems, `the logs stay below ${local.folder}`]) say(`    ${line}`);
      throw error;
    }
  };
  return runThenStop(run, () => local.close(hasFailed));
}

/** The same under mutual TLS, which the local operator does not offer. */
export async function withTlsCluster(use: (subject: Subject) => Promise<void>): Promise<void> {
  const cluster = new TlsCluster();
  const run = async (): Promise<void> => {
    const client = await cluster.open();
    const pids = new Map([...cluster.processes].map(([name, { pid }]) => [name, pid]));
    await use({ client, pids, stores: new Map([...pids].filter(([name]) => name !== PD)) });
  };
  let closing: Promise<void> | undefined;
  await runThenStop(run, () => (closing ??= cluster.close()));
}

/**
 * Gives a cluster without an operator, of which nothing runs yet, and an address for each member. Its data are removed
 * in the end, unless they are in a `folder` that was given.
 */
export async function withHandCluster(
  use: (cluster: HandCluster, addresses: Readonly<Record<string, string>>) => Promise<void>,
  folder?: string,
): Promise<void> {
  const used = folder ?? mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const cluster = new HandCluster(used, "bench", 1);
  const addresses = await cluster.pickAddresses();
  await runThenStop(
    () => use(cluster, addresses),
    async () => {
      await cluster.close("SIGTERM");
      if (folder === undefined) rmSync(used, { recursive: true, force: true });
    },
  );
}

/** Runs a load and adds the CPU per operation, of the servers and this process. */
export async function measure({ pids }: Subject, load: Load, operation: Operation) {
  const { result, used } = await withCpu(new Map([...pids, ["client", process.pid]]), () => runLoad(load, operation));
  const cpuUsByProcess = [...used].map(([name, us]) => [name, us / result.operations] as const);
  return { ...result, cpuUsByProcess, cpuUs: cpuUsByProcess.reduce((sum, [, us]) => sum + us, 0) };
}

/** The resident memory of all stores together. */
export function storesMiB({ stores }: Subject): number {
  return [...stores.values()].reduce((sum, pid) => sum + (residentBytes(pid) ?? NaN), 0) / 2 ** 20;
}
