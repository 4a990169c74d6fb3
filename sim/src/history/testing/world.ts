/** A cluster for the tests of history, its faults, and its backups. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { ChainWriter, applyRestore, cutSource, inspectTarget, planRestore, type Repository } from "@rhea/backup";
import { memoryObjectStore, memoryScratch, objectCodec } from "@rhea/backup";
import { createClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { compileProcedures } from "@rhea/store";
import { finishCall, regionsOf } from "../../merges/merge-context.js";
import { createSimContext } from "../../world/context.js";
import { compareReplicas, isConverged } from "../../world/invariants.js";
import { processEnvironment } from "../../world/process-environment.js";
import { mayTakeDown, powerFailure, randomLeader } from "../../world/sim-cluster.js";
import { startSmallCluster, type SmallCluster } from "../../world/small-cluster.js";

/** The log is short, so a store that was down needs snapshots. */
const RAFT = { tickMs: 200, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 8 };
export const LIMIT_MS = 600_000;
const SET = `export const name = "set"; export const version = 1;
export function run(keys, value) { for (const key of keys) key.put(value); }`;

/** A cluster with an ID above 1 awaits a restore, and its clocks are hours later. */
export async function start(seed: number, clusterId: number) {
  const sim = { ...createSimContext(seed), wallOffsetMs: (clusterId - 1) * 3_600_000 };
  const procedures = () => compileProcedures([{ file: "set.js", text: SET }]);
  const options = { storeCount: 4, raft: RAFT, clusterId, procedures, awaitRestore: () => clusterId > 1 };
  const cluster = await startSmallCluster(sim, options);
  const env = processEnvironment(cluster, "c");
  return { cluster, env, kv: createClient({ pd: cluster.pd, timeoutMs: 120_000 }, env) };
}
export type World = Awaited<ReturnType<typeof start>>;

/** Splits at one of the keys, merges, moves a leader, or kills stores. */
export function injectFault(cluster: SmallCluster, keys: readonly string[], maxDownMs = 30_000): void {
  const { random, admin, stores } = cluster;
  const regionId = cluster.pickAny(regionsOf(cluster))?.regionId ?? 0;
  const ignore = (call: Promise<unknown>) => void call.catch(() => undefined);
  const split = () => {
    const splitKey = random.pick(keys);
    const holder = regionsOf(cluster).findLast(({ start }) => start < splitKey);
    ignore(admin.addOperation({ kind: "split", regionId: holder?.regionId ?? 0, splitKey }));
  };
  const kill = () => {
    const store = randomLeader(cluster)?.store;
    if (!mayTakeDown(cluster) || store === undefined) return;
    store.crash();
    store.startLater(10, maxDownMs);
  };
  const move = () =>
    ignore(admin.addOperation({ kind: "transfer-leader", regionId, storeId: random.pick(stores()).storeId }));
  random.pick([split, split, () => ignore(admin.merge(regionId)), kill, move, () => powerFailure(cluster)])();
}

export async function settle({ cluster }: World): Promise<void> {
  cluster.heal();
  await cluster.until("the replicas do not converge", () => isConverged(cluster.stores()));
  await cluster.until("the replicas are not compared", () => compareReplicas(cluster.stores()));
  assert.deepEqual(cluster.violations, []);
}

/** Adds a restore point to a repository, by default a new one. */
export async function backUp(
  { cluster, kv, env }: World,
  repository: Repository = { store: memoryObjectStore(), codec: objectCodec() },
): Promise<Repository> {
  const writer = new ChainWriter({ repository, cuts: cutSource({ admin: kv.admin, env }), env });
  await finishCall(cluster, LIMIT_MS, writer.round());
  return repository;
}

/** `id`: of the point, by default the newest. `isInterrupted`: the restore is left unfinished. */
export async function restoreInto(
  { cluster, env }: World,
  repository: Repository,
  { id, isInterrupted = false }: { readonly id?: string | undefined; readonly isInterrupted?: boolean } = {},
): Promise<void> {
  const options = { pd: cluster.pd, forRestore: true, timeoutMs: 60_000 };
  const client = createClient(options, env);
  const dependencies = {
    repository,
    client,
    scratch: memoryScratch(),
    nowMs: () => env.clock.wallMs(),
    sleep: (ms: number) => sleep(env.scheduler, ms),
    startPhase: () => () => undefined,
  };
  const restore = async () => {
    const request = {
      selector: id === undefined ? {} : { id },
      scope: { kind: "cluster" },
      onConflict: "replace",
    } as const;
    const plan = await planRestore(dependencies, request, await inspectTarget(client, request.scope));
    const fenced = createClient({ ...options, restoreEpoch: plan.target.epoch }, env);
    if (isInterrupted) mock.method(fenced.admin, "endRestore", () => Promise.resolve());
    await applyRestore({ ...dependencies, client: fenced }, plan);
  };
  await finishCall(cluster, LIMIT_MS, restore());
}
