/**
 * What simulations about learners add: an administrator who pins and removes them, and a count of the reads that they
 * answer.
 */
import { KvMethods, PeerRole, type KvRequestsInit, type KvResponsesInit } from "@rhea/proto";
import type { SimNet } from "@rhea/testkit";
import { randomLeader, type SimCluster } from "./sim-cluster.js";

/**
 * Returns the id of the one store on which learners are added by hand (pinned), or 0 if there is none. A store holds at
 * most one peer of a region, so pins never exceed the one learner that the convergence check expects.
 */
export function pinStoreOf({ focus, stores }: SimCluster): number {
  return focus === "learners" ? (stores().find(({ node }) => node === "s5")?.storeId ?? 0) : 0;
}

export function pinOrRemove(cluster: SimCluster): void {
  const { random, admin, count } = cluster;
  const { store, regionId } = randomLeader(cluster) ?? {};
  const storeId = pinStoreOf(cluster);
  if (regionId === undefined || storeId === 0) return;
  const kind = random.chance(0.7) ? "add-learner" : "remove-peer";
  // A region with two voters does not survive the loss of a disk, which may come while the removal is pending. After
  // such a loss, a learner may become a voter at any time.
  const peers = store?.engine?.region(regionId)?.descriptor.peers ?? [];
  const isVoter = peers.some((peer) => peer.storeId === storeId && peer.role !== PeerRole.LEARNER);
  if (kind === "remove-peer" && (isVoter || cluster.stores().some(({ mayBeLost }) => mayBeLost))) return;
  admin.addOperation({ kind, regionId, storeId }, { timeoutMs: 1_000 }).then(
    () => count(kind),
    () => count(`${kind}Refused`),
  );
}

/** Counts as `learnerRead` each read that was sent to a learner and answered with a result. */
export function createLearnerReads({ stores, count }: SimCluster): NonNullable<SimNet["tap"]> {
  const asked = new Set<string>();
  return (from, to, path, message, isResponse) => {
    if (path !== KvMethods.Operations.path) return;
    if (isResponse) {
      for (const { id, read } of (message as KvResponsesInit).results ?? [])
        if (asked.delete(`${to}/${from}/${id ?? 0}`) && read) count("learnerRead");
      return;
    }
    const store = stores().find(({ node }) => node === to);
    for (const { regionId, operations } of (message as KvRequestsInit).regions ?? []) {
      const peers = store?.engine?.region(regionId ?? 0)?.descriptor.peers ?? [];
      if (!peers.some(({ storeId, role }) => storeId === store?.storeId && role === PeerRole.LEARNER)) continue;
      for (const { id, read } of operations ?? []) if (read) asked.add(`${from}/${to}/${id ?? 0}`);
    }
  };
}
