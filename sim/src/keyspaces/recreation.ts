/** A keyspace is deleted and created again while one of its replicas is unaware of it. Its region may be merged away in between. */
import { RheaError, sleep } from "@rhea/common";
import { drawFollower, isolate, mergeWithNeighbour } from "./faults.js";
import { regionOf, type KeyspaceCluster } from "./keyspace-cluster.js";
import type { KeyspaceHistory } from "./history.js";

const OWNER = "the second";

/** Repeats a call until it has succeeded. */
async function insist<T>({ scheduler }: KeyspaceCluster, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      const { code, retryable } = RheaError.from(error);
      if (!retryable && code !== "DEADLINE_EXCEEDED" && code !== "ALREADY_EXISTS") throw error;
    }
    await sleep(scheduler, 100);
  }
}

/** Its latest keyspace. */
export async function deleteKeyspace(site: KeyspaceCluster, history: KeyspaceHistory): Promise<void> {
  const { name, latest, absence, lives } = history;
  const id = [...lives.keys()].at(-1) ?? 0;
  Object.assign(absence, { fromMs: site.queue.nowMs, toMs: Infinity });
  await insist(site, () => site.admin.keyspaces.delete({ name, id }));
  latest.isDeleted = true;
}

export async function playRecreation(site: KeyspaceCluster, history: KeyspaceHistory): Promise<void> {
  const { queue, random, admin, scheduler, count } = site;
  const { name } = history;
  const before = regionOf(site, name);
  const lagging = drawFollower(site, before);
  const cut = (): (() => void) => (lagging === undefined ? () => undefined : isolate(site, lagging));
  // A merge needs all replicas.
  const isMerged = random.chance(0.4);
  let mend = isMerged ? undefined : cut();
  await deleteKeyspace(site, history);
  for (let i = 0; isMerged && i < 10 && regionOf(site, name) !== undefined; i++) {
    mergeWithNeighbour(site, name);
    await sleep(scheduler, random.between(20, 150));
  }
  mend ??= cut();
  const { id, revision } = await insist(site, async () => {
    // An earlier attempt may have succeeded silently.
    const found = await admin.keyspaces.describe(name);
    return found?.owner === OWNER ? found : admin.keyspaces.create(name, { owner: OWNER });
  });
  history.hear(id, revision, queue.nowMs);
  history.absence.toMs = queue.nowMs;
  site.later(0, 1_000, mend);
  count(regionOf(site, name)?.regionId === before?.regionId ? "reborn" : "rebornElsewhere");
}
