/**
 * Admin operations injected as faults: splits, merges, replica moves, leader transfers and drains. None waits for its
 * result, and each does nothing if it finds no suitable region or store.
 */
import { RheaError } from "@rhea/common";
import { randomKey } from "./clients.js";
import { pinStoreOf } from "./learners.js";
import type { SimStore } from "./sim-store.js";
import { randomLeader, type Fault, type SimCluster } from "./sim-cluster.js";

const CALL = { timeoutMs: 1_000 };

export const ADMIN_FAULTS = {
  split: (cluster) => void split(cluster, false),
  /** A busy leader gets the answers to its split and its clients' next calls in one event-loop iteration. */
  busySplit(cluster) {
    const { queue, random, count } = cluster;
    const leader = split(cluster, true);
    if (leader === undefined) return;
    queue.plan(random.fraction() * 8, () => {
      leader.pause(random.fraction() * 150);
      count("busySplit");
    });
  },
  merge(cluster) {
    const at = randomLeader(cluster);
    if (at === undefined) return;
    const { regionId } = at;
    const { start, end } = at.store.engine?.region(regionId)?.descriptor ?? { start: "", end: "" };
    if (start !== "" || end !== "") attempt(cluster, "regionMerge", cluster.admin.merge(regionId, CALL));
  },
  transfer(cluster) {
    const at = randomLeader(cluster);
    const peers = at?.store.engine?.region(at.regionId)?.descriptor.peers ?? [];
    const storeId = cluster.pickAny(peers.filter((peer) => peer.storeId !== at?.store.storeId))?.storeId;
    if (at === undefined || storeId === undefined) return;
    const { regionId } = at;
    attempt(cluster, "transfer", cluster.admin.addOperation({ kind: "transfer-leader", regionId, storeId }, CALL));
  },
  move(cluster) {
    const { random, stores, admin } = cluster;
    const at = randomLeader(cluster);
    const peers = at?.store.engine?.region(at.regionId)?.descriptor.peers.map(({ storeId }) => storeId) ?? [];
    const targets = stores().filter(({ storeId }) => storeId !== 0 && !peers.includes(storeId));
    if (at === undefined || peers.length === 0 || targets.length === 0) return;
    const { regionId } = at;
    const [fromStoreId, { storeId }] = [random.pick(peers), random.pick(targets)];
    if (fromStoreId === pinStoreOf(cluster)) return; // the pin would move too
    attempt(cluster, "move", admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId }, CALL));
  },
  /**
   * Drains a store, and soon cancels the drain. If the store is empty by then, it is decommissioned and must be
   * replaced. `mayBeLost` permits that exit until the cancellation succeeds. No drain begins while any store has that
   * flag, so that at most one store is at risk.
   */
  drain(cluster) {
    const { queue, random, stores, admin, later, count } = cluster;
    const store = random.pick(stores());
    if (store.storeId === 0 || stores().some((other) => other.mayBeLost)) return;
    store.mayBeLost = true;
    const { storeId } = store;
    let isAnswered = false;
    const drained = admin.drainStore(storeId, CALL).then(() => (isAnswered = true));
    attempt(cluster, "drain", drained);
    const cancel = (): void => {
      store.hasPendingDrain ||= !isAnswered;
      admin.cancelDrain(storeId, CALL).then(
        () => (store.mayBeLost = false),
        (error: unknown) => {
          count("drainNotCancelled");
          const { code } = RheaError.from(error);
          if (code === "PD_RECORDS_LOST" || code === "NOT_FOUND") store.mayBeLost = false;
          else if (code !== "OPERATION_REFUSED") queue.plan(500, cancel);
          else {
            // It is a tombstone, and learns that at its next start.
            store.kill();
            store.start();
          }
        },
      );
    };
    later(300, 3_000, cancel);
  },
} satisfies Record<string, Fault>;

/**
 * A refused call is not a violation: leaders move, epochs differ, PD is unreachable. Only an accepted call counts as
 * `name`. The nemesis runs until `move` and `transfer` have been counted.
 */
export function attempt({ count }: SimCluster, name: string, call: Promise<unknown>): void {
  call.then(
    () => count(name),
    () => count(`${name}Refused`),
  );
}

/**
 * Returns the leader of the region that is to split. `isBusy`: clients also send a burst of calls to the keys that
 * split off.
 */
function split(cluster: SimCluster, isBusy: boolean): SimStore | undefined {
  const at = randomLeader(cluster);
  const descriptor = at?.store.engine?.region(at.regionId)?.descriptor;
  if (at === undefined || descriptor === undefined) return undefined;
  const { start, end } = descriptor;
  const splitKey = randomKey(cluster.random);
  // The number of regions is limited, because each slows the simulation down.
  const hasEnough = (at.store.engine?.regions().length ?? 0) >= (cluster.focus === "splits" ? 24 : 8);
  if (splitKey <= start || (end !== "" && splitKey >= end) || hasEnough) return undefined;
  if (isBusy) cluster.clients.burst(splitKey, end);
  const further = cluster.random.chance(0.3) ? [randomKey(cluster.random), randomKey(cluster.random)] : [];
  const keys = new Set([splitKey, ...further.filter((key) => key > start && (end === "" || key < end))]);
  const call = cluster.admin.addOperation({ kind: "split", regionId: at.regionId, splitKey: [...keys] }, CALL);
  attempt(cluster, keys.size > 1 ? "multiSplit" : "split", call);
  return at.store;
}
