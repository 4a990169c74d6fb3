/** Faults that aim at a keyspace's region. */
import { InvariantError, fromLatin1 } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import type { RegionHandle } from "@rhea/store";
import { areNeighbours, leaderOf, pdOf, regionsOf, strayMerge } from "../merges/merge-context.js";
import { attempt } from "../world/admin-faults.js";
import type { SimStore } from "../world/sim-store.js";
import { mayTakeDown } from "../world/sim-cluster.js";
import { leaders } from "../world/world-checks.js";
import { regionOf, type KeyspaceCluster } from "./keyspace-cluster.js";

const CALL = { timeoutMs: 1_000 };

function drawRegion(site: KeyspaceCluster): RegionHandle | undefined {
  return regionOf(site, site.random.pick(site.histories).name);
}

const hasPeer = ({ descriptor }: RegionHandle, { storeId }: SimStore): boolean =>
  descriptor.peers.some((peer) => peer.storeId === storeId);

export function drawFollower(site: KeyspaceCluster, region: RegionHandle | undefined): SimStore | undefined {
  const others = site.stores().filter((store) => region && store !== leaderOf(site, region.descriptor));
  return site.pickAny(others.filter((store) => region && hasPeer(region, store)));
}

/** From the other stores. Its clients still reach it. */
export function isolate({ stores, partitions }: KeyspaceCluster, { node }: SimStore): () => void {
  return partitions.isolate(
    node,
    stores().map((store) => store.node),
  );
}

/** Without PD, in either direction. The stores must refuse it while the keyspace exists. */
export function mergeWithNeighbour(site: KeyspaceCluster, name: string): void {
  const own = regionOf(site, name)?.descriptor;
  const other = own && site.pickAny(regionsOf(site).filter((region) => areNeighbours(region, own)));
  if (own === undefined || other === undefined) return;
  const pair = site.random.chance(0.5) ? { source: own, target: other } : { source: other, target: own };
  if (strayMerge(site, pair)) site.count("strayMerge");
}

/** As at SIGTERM. Resolves when it has stopped; never, if it dies before. */
export async function restartInOrder(site: KeyspaceCluster): Promise<void> {
  const region = drawRegion(site);
  const leader = region && site.random.chance(0.7) ? leaderOf(site, region.descriptor) : undefined;
  const store = leader ?? site.random.pick(site.stores());
  const { running, life } = store;
  if (running === undefined || !mayTakeDown(site)) return;
  store.running = undefined;
  await running.close();
  if (store.life !== life) return;
  store.kill();
  store.startLater(10, 300);
  site.count("orderlyRestart");
}

export const KEYSPACE_FAULTS = {
  transfer(site) {
    const region = drawRegion(site);
    const storeId = drawFollower(site, region)?.storeId;
    if (region === undefined || storeId === undefined) return;
    const { regionId } = region;
    attempt(site, "transfer", site.admin.addOperation({ kind: "transfer-leader", regionId, storeId }, CALL));
  },
  move(site) {
    const region = drawRegion(site);
    const storeId = site.pickAny(site.stores().filter((store) => region && !hasPeer(region, store)))?.storeId;
    if (region === undefined || storeId === undefined) return;
    const [{ regionId }, fromStoreId] = [region, site.random.pick(region.descriptor.peers).storeId];
    attempt(site, "move", site.admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId }, CALL));
  },
  orderlyRestart: (site) => void restartInOrder(site).catch(site.onViolation),
  cutLeader(site) {
    const region = drawRegion(site);
    const leader = region && leaderOf(site, region.descriptor);
    if (leader === undefined) return;
    site.later(300, 2_000, isolate(site, leader));
    site.count("cutLeader");
  },
  cutFollower(site) {
    const follower = drawFollower(site, drawRegion(site));
    if (follower === undefined) return;
    site.later(500, 2_500, isolate(site, follower));
    site.count("cutFollower");
  },
  powerFailure(site) {
    if (!mayTakeDown(site)) return;
    for (const store of site.stores()) {
      store.crash();
      store.startLater(10, 300);
    }
    site.count("powerFailure");
  },
  strayMerge: (site) => mergeWithNeighbour(site, site.random.pick(site.histories).name),
  /** Inside a keyspace that stays, which must be refused, or in the gap behind one. */
  straySplit(site) {
    const { random, histories, stores, count } = site;
    const { name, isReborn } = random.pick(histories);
    const isInside = !isReborn && random.chance(0.7);
    const key = `${keyspaceRange(name)[isInside ? "start" : "end"]}${random.pick(["l", "n"])}`;
    const region = leaders(stores()).findLast(({ descriptor }) => descriptor.start < key);
    const peers = region?.descriptor.peers ?? [];
    const id = pdOf(site)?.ids.take(1 + peers.length);
    if (region === undefined || id === undefined) return;
    const peerIds = peers.map((_, i) => id + 1 + i);
    region.split(fromLatin1(key), id, peerIds).then(
      () => (isInside ? site.onViolation(new InvariantError(`keyspace ${name} was split`)) : count("gapSplit")),
      () => count("straySplitRefused"),
    );
  },
  compare(site) {
    const regionId = drawRegion(site)?.regionId;
    if (regionId === undefined) return;
    site.admin.compareRegion(regionId, { timeoutMs: 3_000 }).then(
      // A replica that differs is found by `checkWorld`.
      ({ verdict }) => site.count(verdict === "equal" ? "compared" : "compareRefused"),
      () => site.count("compareRefused"),
    );
  },
} satisfies Record<string, (site: KeyspaceCluster) => void>;

/** Called between two events, when a replica is in the midst of an entry. */
export function injectMidApply(site: KeyspaceCluster, store: SimStore): void {
  const { random, count } = site;
  if (!mayTakeDown(site)) return;
  const [region] = store.engine?.internals() ?? [];
  // As any other region may at this moment: the engine gets a batch, and that is all it has at the next start.
  region?.context.overlay.flush().then(
    () => {
      if (!mayTakeDown(site)) return;
      site.later(0, 0, () => (random.chance(0.5) ? store.crash() : store.kill()));
      store.startLater(10, 300);
      count("crashHalfway");
    },
    () => undefined,
  );
}
