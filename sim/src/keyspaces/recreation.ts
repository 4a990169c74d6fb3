/**
 * A keyspace is deleted and created again while one of its replicas is unaware of it. Its region may be merged away in
 * between.
 */
import { sleep, retry } from "@rhea/common";
import { randomFollower, isolate, mergeWithNeighbour } from "./faults.js";
import { regionOf, type KeyspaceCluster } from "./keyspace-cluster.js";
import type { KeyspaceHistory } from "./history.js";

/** Marks the new keyspace, so that a retry can tell that an attempt without a response has created it. */
const OWNER = "the second";

/** Repeats a call until it has succeeded. */
async function withRetries<T>({ scheduler }: KeyspaceCluster, call: () => Promise<T>): Promise<T> {
  return retry(call, {
    isRetryable: ({ code, retryable }) => retryable || code === "DEADLINE_EXCEEDED" || code === "ALREADY_EXISTS",
    beforeRetry: () => sleep(scheduler, 100),
  });
}

/**
 * Deletes the keyspace's latest incarnation. Clients may get NOT_FOUND as soon as the call is sent, so `absence` begins
 * before it. They may see the old keyspace until the call returns, so `isDeleted` is set after it.
 */
export async function deleteKeyspace(cluster: KeyspaceCluster, history: KeyspaceHistory): Promise<void> {
  const { name, latest, absence, incarnations } = history;
  const id = [...incarnations.keys()].at(-1) ?? 0;
  Object.assign(absence, { fromMs: cluster.queue.nowMs, toMs: Infinity });
  await withRetries(cluster, () => cluster.admin.keyspaces.delete({ name, id }));
  latest.isDeleted = true;
}

export async function runRecreation(cluster: KeyspaceCluster, history: KeyspaceHistory): Promise<void> {
  const { queue, random, admin, scheduler, count } = cluster;
  const { name } = history;
  const before = regionOf(cluster, name);
  const lagging = randomFollower(cluster, before);
  const partition = (): (() => void) => (lagging === undefined ? () => undefined : isolate(cluster, lagging));
  // A merge needs all replicas, so in that case the follower is cut off only afterwards.
  const isMerged = random.chance(0.4);
  let heal = isMerged ? undefined : partition();
  await deleteKeyspace(cluster, history);
  for (let i = 0; isMerged && i < 10 && regionOf(cluster, name) !== undefined; i++) {
    mergeWithNeighbour(cluster, name);
    await sleep(scheduler, random.between(20, 150));
  }
  heal ??= partition();
  const { id, revision } = await withRetries(cluster, async () => {
    // An earlier attempt may have succeeded silently.
    const found = await admin.keyspaces.describe(name);
    return found?.owner === OWNER ? found : admin.keyspaces.create(name, { owner: OWNER });
  });
  history.observe(id, revision, queue.nowMs);
  history.absence.toMs = queue.nowMs;
  cluster.later(0, 1_000, heal);
  count(regionOf(cluster, name)?.regionId === before?.regionId ? "reborn" : "rebornElsewhere");
}
