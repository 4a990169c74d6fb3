/**
 * Faults that aim at a keyspace's region. A keyspace must always occupy exactly one region. The `stray` faults
 * therefore bypass PD to ask for splits and merges that the stores themselves must refuse.
 */
import { InvariantError, fromLatin1 } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import type { RegionHandle } from "@rhea/store";
import { areNeighbours, leaderOf, pdOf, regionsOf, mergeDirectly } from "../merges/merge-context.js";
import { attempt } from "../world/admin-faults.js";
import type { SimStore } from "../world/sim-store.js";
import { mayTakeDown, powerFailure } from "../world/sim-cluster.js";
import { leaders } from "../world/invariants.js";
import { regionOf, type KeyspaceCluster } from "./keyspace-cluster.js";

const CALL = { timeoutMs: 1_000 };

function randomRegion(cluster: KeyspaceCluster): RegionHandle | undefined {
  return regionOf(cluster, cluster.random.pick(cluster.histories).name);
}

const hasPeer = ({ descriptor }: RegionHandle, { storeId }: SimStore): boolean =>
  descriptor.peers.some((peer) => peer.storeId === storeId);

export function randomFollower(cluster: KeyspaceCluster, region: RegionHandle | undefined): SimStore | undefined {
  const others = cluster.stores().filter((store) => region && store !== leaderOf(cluster, region.descriptor));
  return cluster.pickAny(others.filter((store) => region && hasPeer(region, store)));
}

/** Partitions a store from the other stores. Its clients still reach it. */
export function isolate({ stores, partitions }: KeyspaceCluster, { node }: SimStore): () => void {
  return partitions.isolate(
    node,
    stores().map((store) => store.node),
  );
}

/** Requests a merge in either direction, bypassing PD. The stores must refuse it while the keyspace exists. */
export function mergeWithNeighbour(cluster: KeyspaceCluster, name: string): void {
  const own = regionOf(cluster, name)?.descriptor;
  const other = own && cluster.pickAny(regionsOf(cluster).filter((region) => areNeighbours(region, own)));
  if (own === undefined || other === undefined) return;
  const pair = cluster.random.chance(0.5) ? { source: own, target: other } : { source: other, target: own };
  if (mergeDirectly(cluster, pair)) cluster.count("strayMerge");
}

/** Restarts a store gracefully, as on SIGTERM. Resolves when it has stopped; never, if it dies before. */
export async function restartGracefully(cluster: KeyspaceCluster): Promise<void> {
  const region = randomRegion(cluster);
  const leader = region && cluster.random.chance(0.7) ? leaderOf(cluster, region.descriptor) : undefined;
  const store = leader ?? cluster.random.pick(cluster.stores());
  const { running, incarnation } = store;
  if (running === undefined || !mayTakeDown(cluster)) return;
  store.running = undefined;
  await running.close();
  if (store.incarnation !== incarnation) return;
  store.kill();
  store.startLater(10, 300);
  cluster.count("orderlyRestart");
}

export const KEYSPACE_FAULTS = {
  transfer(cluster) {
    const region = randomRegion(cluster);
    const storeId = randomFollower(cluster, region)?.storeId;
    if (region === undefined || storeId === undefined) return;
    const { regionId } = region;
    attempt(cluster, "transfer", cluster.admin.addOperation({ kind: "transfer-leader", regionId, storeId }, CALL));
  },
  move(cluster) {
    const region = randomRegion(cluster);
    const storeId = cluster.pickAny(cluster.stores().filter((store) => region && !hasPeer(region, store)))?.storeId;
    if (region === undefined || storeId === undefined) return;
    const [{ regionId }, fromStoreId] = [region, cluster.random.pick(region.descriptor.peers).storeId];
    attempt(
      cluster,
      "move",
      cluster.admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId }, CALL),
    );
  },
  orderlyRestart: (cluster) => void restartGracefully(cluster).catch(cluster.onViolation),
  cutLeader(cluster) {
    const region = randomRegion(cluster);
    const leader = region && leaderOf(cluster, region.descriptor);
    if (leader === undefined) return;
    cluster.later(300, 2_000, isolate(cluster, leader));
    cluster.count("cutLeader");
  },
  cutFollower(cluster) {
    const follower = randomFollower(cluster, randomRegion(cluster));
    if (follower === undefined) return;
    cluster.later(500, 2_500, isolate(cluster, follower));
    cluster.count("cutFollower");
  },
  powerFailure,
  strayMerge: (cluster) => mergeWithNeighbour(cluster, cluster.random.pick(cluster.histories).name),
  /**
   * Splits inside a keyspace that is never deleted, which must be refused, or after a keyspace's end, which may work.
   */
  straySplit(cluster) {
    const { random, histories, stores, count } = cluster;
    const { name, isRecreated } = random.pick(histories);
    const isInside = !isRecreated && random.chance(0.7);
    const key = `${keyspaceRange(name)[isInside ? "start" : "end"]}${random.pick(["l", "n"])}`;
    const region = leaders(stores()).findLast(({ descriptor }) => descriptor.start < key);
    const peers = region?.descriptor.peers ?? [];
    const id = pdOf(cluster)?.ids.take(1 + peers.length);
    if (region === undefined || id === undefined) return;
    const peerIds = peers.map((_, i) => id + 1 + i);
    region.split(fromLatin1(key), id, peerIds).then(
      () => (isInside ? cluster.onViolation(new InvariantError(`keyspace ${name} was split`)) : count("gapSplit")),
      () => count("straySplitRefused"),
    );
  },
  compare(cluster) {
    const regionId = randomRegion(cluster)?.regionId;
    if (regionId === undefined) return;
    cluster.admin.compareRegion(regionId, { timeoutMs: 3_000 }).then(
      // A replica that differs is found by `checkRegionInvariants`.
      ({ verdict }) => cluster.count(verdict === "equal" ? "compared" : "compareRefused"),
      () => cluster.count("compareRefused"),
    );
  },
} satisfies Record<string, (cluster: KeyspaceCluster) => void>;

/** Called between two events, when a replica is in the midst of an entry. */
export function injectMidApply(cluster: KeyspaceCluster, store: SimStore): void {
  const { random, count } = cluster;
  if (!mayTakeDown(cluster)) return;
  const [region] = store.engine?.internals() ?? [];
  // Flush mid-entry, as another region could, and then stop the store, so that it restarts with a half-applied entry.
  region?.context.overlay.flush().then(
    () => {
      if (!mayTakeDown(cluster)) return;
      cluster.later(0, 0, () => (random.chance(0.5) ? store.crash() : store.kill()));
      store.startLater(10, 300);
      count("crashHalfway");
    },
    () => undefined,
  );
}
