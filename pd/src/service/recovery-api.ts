/**
 * PD's part in a forced recovery: it locates the stores, and records which of them survived
 * (docs/internals/recovery.md).
 */
import { RheaError } from "@rhea/common";
import {
  STORE_RECONNECT_MS,
  StoreState,
  type AnnounceStoreRequest,
  type CommitRecoveryRequest,
  type LocateStoresResponseInit,
  type RecoveryAckInit,
} from "@rhea/proto";
import { identityFromProto, pinsFromProto, storeToPublicProto, type StoreIdentity } from "../cluster/index.js";
import { ID_MARGIN, type RebuildPlan } from "../rebuild/index.js";
import type { Coordinator } from "./coordinator.js";
import { undoRetirement } from "./stale-store.js";

/**
 * Notes the address of a store that cannot register, in memory only. The store must repeat this within
 * `STORE_RECONNECT_MS` to stay listed. An announcement that contradicts a registered identity is ignored.
 */
export async function announceStore(coordinator: Coordinator, request: AnnounceStoreRequest): Promise<RecoveryAckInit> {
  if (request.store === null) throw new RheaError("INVALID_ARGUMENT", "AnnounceStore: store is missing");
  const store = identityFromProto(request.store);
  const { cluster, loss } = coordinator;
  // If no store can register, an empty PD has no other sign that its records are lost.
  if (!loss.isLost && !coordinator.isBootstrapped) await loss.admit(store, false);
  const atMs = coordinator.nowMs();
  for (const [id, earlier] of loss.announced) if (atMs - earlier.atMs > STORE_RECONNECT_MS) loss.announced.delete(id);
  const known = cluster.stores.get(store.storeId);
  if (known === undefined || (known.uuid === store.uuid && known.name === store.name))
    loss.announced.set(store.storeId, { store, atMs });
  return {};
}

/** Lists every store that PD knows of, registered or not, at its latest address. */
export function locateStores(coordinator: Coordinator): LocateStoresResponseInit {
  const { cluster, loss } = coordinator;
  const announced = [...loss.announced.values()].filter(({ atMs }) => coordinator.nowMs() - atMs <= STORE_RECONNECT_MS);
  const connected = [
    ...announced.map(({ store }) => store),
    ...loss.storeReports.stores(),
    ...cluster.stores.all().filter(({ isConnected }) => isConnected),
  ];
  const latest = new Map([...cluster.stores.all(), ...connected].map((store) => [store.storeId, store]));
  const stateOf = ({ storeId }: StoreIdentity): StoreState =>
    cluster.stores.get(storeId)?.lifecycle === "tombstone" ? StoreState.STORE_TOMBSTONE : StoreState.STORE_UP;
  return {
    stores: [...latest.values()].map((store) => storeToPublicProto(store, stateOf(store))),
    connected: connected.map(({ storeId }) => storeId),
    recordsLost: loss.isLost,
    membersLevel: coordinator.membersLevel(),
  };
}

/**
 * Makes the lost stores tombstones, accepts the survivors' disks as they are, and forgets all regions, because the
 * survivors may have older ones than PD. Every survivor must be in recovery mode, so that none reports a region
 * meanwhile. The steps are not atomic, but each can be repeated: after a failure, the caller sends the same request
 * again.
 */
export async function commitRecovery(
  coordinator: Coordinator,
  request: CommitRecoveryRequest,
): Promise<RecoveryAckInit> {
  const { cluster, loss, logger } = coordinator;
  const { stores } = cluster;
  const [survivors, lost] = [request.survivors.map(identityFromProto), request.lost.map(identityFromProto)];
  requireCommittable(coordinator, request);
  logger.log("warn", "forced recovery", { lost: lost.map(({ storeId }) => storeId).join() });
  for (const store of lost) {
    if (stores.get(store.storeId) === undefined) stores.putIdentity(store, coordinator.nowMs());
    // The origin tells the operator that this tombstone may still hold data.
    await coordinator.storeManager.changeStore(store.storeId, () => ({
      lifecycle: "tombstone",
      drainOrigin: "recovery",
    }));
    coordinator.config.setPins([{ storeId: store.storeId, ranges: [] }]);
  }
  for (const store of survivors) {
    stores.putIdentity(store, coordinator.nowMs());
    stores.forgetLogFrame(store.storeId);
    await coordinator.storeManager.changeStore(store.storeId, (known) => ({
      ...undoRetirement(known),
      diskLost: false,
      diskLostReason: "",
    }));
  }
  // A queued write must not bring a region's record back after it is deleted below.
  await coordinator.writeBehind.flush();
  const plan: RebuildPlan = {
    stores: survivors.map((store) => ({
      store,
      hasReported: true,
      isAccepted: true,
      peers: 0,
      leaders: 0,
      problem: "",
    })),
    regions: [],
    gaps: [],
    conflicts: [],
    nextId: Math.max(request.highestId, coordinator.ids.next) + ID_MARGIN,
    wasBootstrapped: true,
    replicas: request.replicas,
    learners: Math.max(0, ...request.learners.map(({ perRegion }) => perRegion)),
    pins: new Map(request.learners.map((learners) => [learners.storeId, pinsFromProto(learners)])),
    featureLevel: request.featureLevel,
  };
  await (loss.isLost ? loss.rebuild(plan) : loss.forgetRegions(plan));
  return {};
}

function requireCommittable(coordinator: Coordinator, request: CommitRecoveryRequest): void {
  const { survivors, lost, featureLevel, highestId } = request;
  const { stores } = coordinator.cluster;
  const refuse = (why: string): RheaError => new RheaError("OPERATION_REFUSED", `cannot recover: ${why}`);
  if (coordinator.loss.isLost) coordinator.loss.requireOtherClusterStopped();
  if (survivors.length === 0) throw refuse("no store survives");
  if (highestId >= 2 ** 47) throw refuse(`id ${highestId} is too large`);
  if (featureLevel > coordinator.membersLevel()) throw refuse(`upgrade PD to feature level ${featureLevel} first`);
  for (const { storeId } of lost)
    if (stores.get(storeId)?.isConnected === true) throw refuse(`store ${storeId} is running, so it is not lost`);
  for (const { storeId } of survivors) {
    const known = stores.get(storeId);
    if (known?.lifecycle === "tombstone") throw refuse(`store ${storeId} was removed from the cluster`);
    if (known?.isConnected === true || !coordinator.loss.announced.has(storeId))
      throw new RheaError("SERVER_BUSY", `store ${storeId} has not reported to PD in recovery mode yet: retry`);
  }
}
