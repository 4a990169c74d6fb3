/**
 * The BeginAnew RPC: a store whose disk was rolled back or is damaged asks to reinitialize, empty and under a new id.
 * PD allows it once no region needs its data.
 */
import { RheaError } from "@rhea/common";
import type { BeginAnewRequest, BeginAnewResponseInit } from "@rhea/proto";
import { STORE_RECONNECT_MS } from "@rhea/proto";
import {
  describeRegion,
  identityFromProto,
  peerOnStore,
  type ClusterView,
  type StoreIdentity,
  type StoreView,
} from "../cluster/index.js";
import { isLivePeer, checkLiveMajority } from "../operations/index.js";
import { unknownPeerRisk } from "../schedule/index.js";
import { DRAIN_ORIGIN, retireStaleStore } from "./stale-store.js";
import type { Coordinator } from "./coordinator.js";

/**
 * If the store may reinitialize, its old id is marked lost: its peers are replaced, and it then becomes a tombstone.
 * Otherwise `waitsFor` says why not yet. Throws OPERATION_REFUSED if an administrator or the operator must decide.
 */
export async function reinitializeStore(
  coordinator: Coordinator,
  { store }: BeginAnewRequest,
): Promise<BeginAnewResponseInit> {
  if (store === null) throw new RheaError("INVALID_ARGUMENT", "BeginAnew: store is missing");
  const identity = identityFromProto(store);
  const { storeId, name } = identity;
  const { cluster, sessions } = coordinator;
  let waitsFor: string | undefined;
  await coordinator.storeManager.changeStore(storeId, (known) => {
    requireSoleProcess(identity, known, sessions.get(storeId)?.bootNonce);
    waitsFor = whyNeeded(known, cluster, coordinator.nowMs());
    // While its data is needed, the store stays up for `rheactl recover`, unless its replacement has begun.
    if (cluster.settings.repair === "operator" && (waitsFor === "" || known.lifecycle === "draining"))
      throw refusal(storeId, "the operator replaces stores in this cluster");
    const isRetired = known.diskLost && known.drainOrigin === DRAIN_ORIGIN;
    if (waitsFor !== "" || isRetired) return undefined;
    coordinator.logger.log("warn", "store with a stale or damaged disk starts over under a new id", { storeId, name });
    return retireStaleStore(cluster.regions.usage(storeId).regionIds.size);
  });
  if (waitsFor === undefined) throw refusal(storeId, "PD does not know it");
  if (waitsFor !== "") cluster.stores.markStaleDisk(storeId);
  // Broadcast even while it waits: other stores may be waiting for it in their own stale-disk check.
  coordinator.storeManager.broadcastStore(storeId, { diskLost: true });
  coordinator.requestPlanning();
  return { waitsFor };
}

function refusal(storeId: number, why: string): RheaError {
  return new RheaError("OPERATION_REFUSED", `store ${storeId} cannot start over by itself: ${why}`);
}

/** Throws if the store is a tombstone, or another process is running on its current disk. */
function requireSoleProcess(identity: StoreIdentity, known: StoreView, connected: string | undefined): void {
  const { storeId, name, uuid, bootNonce } = identity;
  if (known.uuid !== uuid || known.name !== name) throw refusal(storeId, "its identity is not the registered one");
  if (known.lifecycle === "tombstone") throw refusal(storeId, "it was removed from the cluster for good");
  if (connected !== undefined && connected !== bootNonce)
    throw refusal(storeId, "another process of it is running: this disk is a copy");
}

/**
 * Why the data of a store may still be needed; empty if every region has a leader and a live majority without it, and
 * no range is missing.
 */
function whyNeeded({ storeId, lastHeartbeatMs }: StoreView, view: ClusterView, nowMs: number): string {
  // A process with the current disk may be reconnecting. If it arrives later, the decision is reverted.
  if (nowMs - lastHeartbeatMs < STORE_RECONNECT_MS) return `PD heard from store ${storeId} a moment ago`;
  const riskOptions = { mayGainPeer: false, wasBootstrapped: true, hasWaited: false, isForced: false };
  const blocker = unknownPeerRisk(storeId, view, riskOptions);
  if (blocker !== "") return blocker;
  for (const regionId of view.regions.usage(storeId).regionIds) {
    const region = view.regions.get(regionId);
    const own = region && peerOnStore(region, storeId);
    if (region === undefined || own === undefined) continue;
    const leader = region.peers.find(({ peerId }) => peerId === region.leaderPeerId);
    if (region.reportedAtMs < 0 || leader === undefined || leader === own || !isLivePeer(region, leader, view, nowMs))
      return `${describeRegion(region)} has no live leader elsewhere`;
    // Its peer still counts among the voters that must commit its removal.
    const quorum = checkLiveMajority({ ...region, downPeerIds: [...region.downPeerIds, own.peerId] }, view, nowMs);
    if (!quorum.isSafe) return `${describeRegion(region)}: ${quorum.reason}`;
  }
  return "";
}
