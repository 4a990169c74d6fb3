/** Handlers of the PutStore, AllocId, Bootstrap, SetRestore and SetClusterConfig RPCs. */
import { RheaError, type Caller } from "@rhea/common";
import {
  STANDBY_GATE,
  type AllocIdRequest,
  type AllocIdResponseInit,
  type BootstrapRequest,
  type BootstrapResponseInit,
  type ClusterConfigInit,
  type PutStoreRequest,
  type PutStoreResponseInit,
  type SetClusterConfigRequest,
  type SetClusterConfigResponseInit,
  type SetRestoreRequest,
  type SetRestoreResponseInit,
} from "@rhea/proto";
import {
  identityFromProto,
  regionFromProto,
  regionToProto,
  settingsToProto,
  type RegionDescriptor,
} from "../cluster/index.js";
import type { Coordinator } from "./coordinator.js";
import { checkRevocations } from "./check-revocations.js";
import { requireExplicitUsers } from "./users-api.js";

/** Maximum number of ids per request. */
const MAX_IDS = 100_000;

/** Registers a store; durable when it resolves. */
export async function putStore(coordinator: Coordinator, request: PutStoreRequest): Promise<PutStoreResponseInit> {
  if (request.store === null) throw new RheaError("INVALID_ARGUMENT", "PutStore: the store is missing");
  await coordinator.storeManager.putStore(identityFromProto(request.store), request.hasHistory, request.logEnd);
  // A new cluster gets its feature level before its first region, so that no request mistakes it for an old one.
  if (!coordinator.isBootstrapped) await coordinator.raiseLevel();
  return { featureLevel: coordinator.featureLevel() };
}

/** Allocates consecutive ids, never allocated before. */
export async function allocId(coordinator: Coordinator, request: AllocIdRequest): Promise<AllocIdResponseInit> {
  const count = request.count === 0 ? 1 : request.count;
  if (count > MAX_IDS) throw new RheaError("INVALID_ARGUMENT", `AllocId: ${count} ids requested, ${MAX_IDS} allowed`);
  const firstId = await coordinator.ids.allocate(count);
  return { firstId, count, clusterId: coordinator.clusterId };
}

/** Records the first region. One caller wins; a retry with the same region, as after a restart, wins again. */
export async function bootstrap(
  coordinator: Coordinator,
  request: BootstrapRequest,
  wallMs: number,
  awaitRestore = false,
): Promise<BootstrapResponseInit> {
  const { clusterId, records } = coordinator;
  const firstRegion = request.region;
  if (firstRegion === null) throw new RheaError("INVALID_ARGUMENT", "Bootstrap: the region is missing");
  const region = regionFromProto(firstRegion);
  requireFirstRegion(region, coordinator);
  const restore = awaitRestore ? { backup: "", since: Math.floor(wallMs), atBootstrap: true } : null;
  const createdAt = Math.floor(wallMs);
  const hasWon = await records.bootstrap({ clusterId, firstRegion, createdAt, restore });
  // A store may have shown meanwhile that the cluster exists and PD's metadata is lost.
  coordinator.loss.requireRecords();
  if (hasWon) {
    coordinator.isBootstrapped = true;
    coordinator.bootstrappedAtMs = createdAt;
    coordinator.restoreGate.publish({ restore, restoredFrom: "" });
    coordinator.cluster.regions.put(region);
    coordinator.writeBehind.saveRegion(region);
    await coordinator.writeBehind.flush();
    coordinator.logger.log("info", "cluster bootstrapped", { clusterId, regionId: region.regionId });
    return { won: true, region: firstRegion, restore };
  }
  const record = await records.readBootstrap();
  const recorded = record?.firstRegion ?? null;
  const current = recorded === null ? undefined : coordinator.cluster.regions.get(recorded.regionId);
  return {
    won: recorded !== null && isSameBootstrapRegion(regionFromProto(recorded), region),
    region: current === undefined ? recorded : regionToProto(current),
    restore: record?.restore ?? null,
  };
}

/** Whether it is the same region that was recorded: after PD was wiped its ids may have been given to another store. */
function isSameBootstrapRegion(recorded: RegionDescriptor, { regionId, peers: [peer] }: RegionDescriptor): boolean {
  const [first] = recorded.peers;
  return recorded.regionId === regionId && first?.peerId === peer?.peerId && first?.storeId === peer?.storeId;
}

function requireFirstRegion(region: RegionDescriptor, { cluster, ids }: Coordinator): void {
  const [peer] = region.peers;
  const isWhole = region.startKey === "" && region.endKey === "";
  if (!isWhole || region.peers.length !== 1 || peer === undefined) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `Bootstrap: region ${region.regionId} must hold the whole keyspace and have one peer`,
    );
  }
  if (!ids.wasAllocated(region.regionId) || !ids.wasAllocated(peer.peerId) || region.regionId === peer.peerId) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `Bootstrap: region ${region.regionId} and peer ${peer.peerId} need ids from AllocId`,
    );
  }
  if (cluster.stores.get(peer.storeId) === undefined) {
    throw new RheaError("NOT_FOUND", `Bootstrap: store ${peer.storeId} is not registered`);
  }
}

/** Closes or opens the restore gate. A primary that hands over learns where its successor's timestamps must begin. */
export async function setRestore(
  { restoreGate, timestamps }: Coordinator,
  request: SetRestoreRequest,
  wallMs: number,
): Promise<SetRestoreResponseInit> {
  await restoreGate.change(request, wallMs);
  if (request.end || request.backup !== STANDBY_GATE) return {};
  return { timestampsEndMs: (await timestamps.take(1)).physicalMs + 1 };
}

/** Changes settings of the cluster; answers with all that are in force. */
export async function setClusterConfig(
  coordinator: Coordinator,
  request: SetClusterConfigRequest,
  caller: Caller | undefined,
  wallMs: number,
): Promise<SetClusterConfigResponseInit> {
  coordinator.restoreGate.requireCurrent(request.restoreEpoch);
  checkRevocations(request.config?.revocations?.list ?? [], {
    caller,
    known: coordinator.config.revocations,
    wallMs,
  });
  requireExplicitUsers(request, caller);
  if (request.config !== null) await coordinator.config.update(request.config);
  return { config: settingsToProto(coordinator.cluster.settings) };
}

/** The settings that ClusterInfo shows. A client learns nothing of other users. */
export function configFor({ cluster, config }: Coordinator, caller: Caller | undefined): ClusterConfigInit {
  const all = settingsToProto(cluster.settings);
  if (caller?.role !== "client") return all;
  const own = { role: caller.role, name: caller.name, beforeMs: config.revocations.beforeMs(caller) };
  return { ...all, users: null, revocations: own.beforeMs === 0 ? null : { list: [own] } };
}
