/** A store whose disk is an older image sets its data aside and begins anew, empty, where nothing depends on them. */
import { RheaError } from "@rhea/common";
import type { BeginAnewRequest, BeginAnewResponseInit } from "@rhea/proto";
import {
  describeRegion,
  identityFromProto,
  peerOnStore,
  type ClusterView,
  type StoreIdentity,
  type StoreView,
} from "../cluster/index.js";
import { isLivePeer, proveRemoval } from "../operations/index.js";
import { emptinessDoubt } from "../schedule/index.js";
import { DRAIN_ORIGIN, leftBehind } from "./left-behind.js";
import type { Coordinator } from "./coordinator.js";
import { RECONNECT_MS } from "./region-health.js";

/**
 * Answers a process that was refused as an older image. Where it may begin anew, its store counts as lost from now on: other stores replace its
 * peers, and it becomes a tombstone when it has none. Throws OPERATION_REFUSED where a person or the operator decides instead.
 */
export async function beginAnew(coordinator: Coordinator, { store }: BeginAnewRequest): Promise<BeginAnewResponseInit> {
  if (store === null) throw new RheaError("INVALID_ARGUMENT", "BeginAnew: store is missing");
  const identity = identityFromProto(store);
  const { storeId, name } = identity;
  const { cluster, sessions } = coordinator;
  let waitsFor: string | undefined;
  await coordinator.storeManager.changeStore(storeId, (known) => {
    requireOwnDecision(identity, known, sessions.get(storeId)?.bootNonce);
    waitsFor = whoNeeds(known, cluster, coordinator.nowMs());
    // While its data is needed, the store stays up for `rheactl recover`, unless its replacement has begun.
    if (cluster.settings.repair === "operator" && (waitsFor === "" || known.lifecycle === "draining"))
      throw refusal(storeId, "the operator replaces stores in this cluster");
    const wasTold = known.diskLost && known.drainOrigin === DRAIN_ORIGIN;
    if (waitsFor !== "" || wasTold) return undefined;
    coordinator.logger.log("warn", "store with a stale disk starts over under a new id", { storeId, name });
    return leftBehind(cluster.regions.usage(storeId).regionIds.size);
  });
  if (waitsFor === undefined) throw refusal(storeId, "PD does not know it");
  // Also while it waits: the stores that it waits for may be waiting for its word.
  coordinator.storeManager.broadcastStore(storeId, { diskLost: true });
  coordinator.requestPlanning();
  return { waitsFor };
}

function refusal(storeId: number, why: string): RheaError {
  return new RheaError("OPERATION_REFUSED", `store ${storeId} cannot start over by itself: ${why}`);
}

/** Throws where the store is not to be replaced by its own process: it is gone for good, or its newest disk runs. */
function requireOwnDecision(identity: StoreIdentity, known: StoreView, connected: string | undefined): void {
  const { storeId, name, uuid, bootNonce } = identity;
  if (known.uuid !== uuid || known.name !== name) throw refusal(storeId, "its identity is not the registered one");
  if (known.lifecycle === "tombstone") throw refusal(storeId, "it was removed from the cluster for good");
  if (connected !== undefined && connected !== bootNonce)
    throw refusal(storeId, "another process of it is running: this disk is a copy");
}

/** Why the data of a store may still be needed; empty if every region has a leader and a live majority without it, and no range is missing. */
function whoNeeds({ storeId, lastHeartbeatMs }: StoreView, view: ClusterView, nowMs: number): string {
  // Its newest disk may be there and only be on its way back to PD. Should it take longer, it is taken back.
  if (nowMs - lastHeartbeatMs < RECONNECT_MS) return `PD heard from store ${storeId} a moment ago`;
  const never = { mayGainPeer: false, hasBegun: true, hasWaited: false, isForced: false };
  const doubt = emptinessDoubt(storeId, view, never);
  if (doubt !== "") return doubt;
  for (const regionId of view.regions.usage(storeId).regionIds) {
    const region = view.regions.get(regionId);
    const own = region && peerOnStore(region, storeId);
    if (region === undefined || own === undefined) continue;
    const leader = region.peers.find(({ peerId }) => peerId === region.leaderPeerId);
    if (region.reportedAtMs < 0 || leader === undefined || leader === own || !isLivePeer(region, leader, view, nowMs))
      return `${describeRegion(region)} has no live leader elsewhere`;
    const proof = proveRemoval(region, own.peerId, view, nowMs);
    if (!proof.holds) return `${describeRegion(region)}: ${proof.reason}`;
  }
  return "";
}
