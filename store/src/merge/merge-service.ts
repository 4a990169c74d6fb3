/**
 * The store-to-store RPCs of a region merge. `Step` freezes or unfreezes the source, and `Fates` (region status)
 * reports whether regions are live or merged. Responses reflect only applied state.
 */
import { RheaError, type RpcServer } from "@rhea/common";
import {
  CommandKind,
  MergeMethods,
  MergeOrder,
  type MergeStepResponse,
  type RegionFatesResponseInit,
} from "@rhea/proto";
import { requireCluster } from "../base/protocol.js";
import { descriptorToProto, type RegionDescriptor } from "../format/descriptor.js";
import type { MergeAttempt, MergeState } from "../format/merge-state.js";
import { attemptFromProto, readMergeTombstone } from "../format/merge-record.js";
import type { Region } from "../region/region.js";
import { propose, type MergeStore } from "./merge-store.js";
import { isPastAttempt, isInAttempt, wasForced } from "../region/merge/rules.js";
import { CALL_TIMEOUT } from "../base/store-calls.js";

/** Regions per `Fates` request, at most. */
export const MAX_STATUS_REGIONS = 256;
/**
 * The size limit for a source with TTLs. The commit rewrites all rows that have one in a single engine batch, to
 * convert them to the target's clock.
 */
const MAX_EXPIRING_BYTES = 128 << 20;

export function addMergeService(server: RpcServer, store: MergeStore): void {
  const { options } = store;
  server.unary(MergeMethods.Step, async ({ clusterId, storeId, merge, order }) => {
    requireCluster(clusterId, options);
    // A store that reuses another store's address must not respond for it.
    if (storeId !== options.storeId)
      throw new RheaError("NOT_FOUND", `store ${options.storeId} answers here, not store ${storeId}`);
    return handleStep(store, attemptFromProto(merge), order);
  });
  server.unary(MergeMethods.Fates, async ({ clusterId, regionIds }) => {
    requireCluster(clusterId, options);
    return handleRegionStatuses(store, regionIds);
  });
}

/** Executes the order if this store leads the source, and reports the state of both local replicas. */
export async function handleStep(
  store: MergeStore,
  merge: MergeAttempt,
  order: MergeOrder,
): Promise<MergeStepResponse> {
  const objection = await executeOrder(store, merge, order);
  const [target, source] = [healthyReplica(store, merge.target), healthyReplica(store, merge.source)];
  // The leader commits on these flags, so they must still hold after a crash of this store.
  const hasOnDisk = (region: Region | undefined, state: MergeState["state"]): boolean =>
    region?.isRecordDurable === true && isInAttempt(region.mergeState, merge, state);
  return {
    reserved: source !== undefined && hasOnDisk(target, "reserved"),
    frozen: hasOnDisk(source, "frozen"),
    movedOn: isPast(store, merge),
    objection: objection ?? "",
  };
}

const peerOn = ({ options }: MergeStore, { peers }: RegionDescriptor): number | undefined =>
  peers.find(({ storeId }) => storeId === options.storeId)?.peerId;

function healthyReplica(store: MergeStore, descriptor: RegionDescriptor): Region | undefined {
  const region = store.regions.get(descriptor.regionId);
  const isHealthy =
    region?.state === "live" && region.fault === undefined && region.peerId === peerOn(store, descriptor);
  return isHealthy ? region : undefined;
}

/** Freezes or unfreezes the source if this store leads it. Returns the reason if it objects to the freeze. */
async function executeOrder(store: MergeStore, merge: MergeAttempt, order: MergeOrder): Promise<string | undefined> {
  const source = store.regions.get(merge.source.regionId);
  if (source?.isLeader !== true || isPastAttempt(source, merge)) return undefined;
  const isToFreeze = order === MergeOrder.MERGE_FREEZE && source.mergeState?.state !== "frozen";
  // Nothing would unfreeze a source that no target has reserved.
  const isReserved = isInAttempt(store.regions.get(merge.target.regionId)?.mergeState, merge, "reserved");
  if (isToFreeze ? !isReserved : order !== MergeOrder.MERGE_THAW) return undefined;
  if (isToFreeze && source.mergeState !== undefined) return "the source is the target of another merge";
  const { bytes } = source.size;
  if (isToFreeze && source.expiries.earliest !== undefined && bytes > MAX_EXPIRING_BYTES)
    return `the source has keys that expire and ${bytes} bytes; at most ${MAX_EXPIRING_BYTES} are allowed`;
  const proposed = propose(source, isToFreeze ? CommandKind.CMD_MERGE_PREPARE : CommandKind.CMD_MERGE_ROLLBACK, merge);
  // The response reports the state whatever the outcome, and the order is retried. A source without quorum must not
  // block the target's leader.
  await new Promise<void>((resolve) => {
    const timer = store.options.env.scheduler.setTimer(CALL_TIMEOUT.timeoutMs / 2, resolve);
    const end = (): void => {
      timer.cancel();
      resolve();
    };
    proposed.then(end, end);
  });
  return undefined;
}

function isPast(store: MergeStore, merge: MergeAttempt): boolean {
  const { regionId, epoch } = merge.source;
  const source = store.regions.get(regionId);
  if (source?.state === "live") return isPastAttempt(source, merge);
  // A frozen region removes peers only by a forced reset, and merges only into its target.
  const lifecycle = store.log.group(regionId)?.lifecycle;
  const peerId = peerOn(store, merge.source) ?? Infinity;
  return lifecycle?.state === "destroyed" && lifecycle.peerId >= peerId && !wasForced(epoch, lifecycle);
}

export function handleRegionStatuses(
  { regions, overlay }: MergeStore,
  regionIds: readonly number[],
): RegionFatesResponseInit {
  if (regionIds.length > MAX_STATUS_REGIONS)
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `${regionIds.length} regions are asked about; at most ${MAX_STATUS_REGIONS} may be`,
    );
  const here = regionIds.flatMap((regionId) => regions.get(regionId) ?? []);
  const ended = regionIds.flatMap((regionId) => readMergeTombstone(overlay, regionId) ?? []);
  return {
    live: here.filter(({ state }) => state === "live").map(({ descriptor }) => descriptorToProto(descriptor)),
    awaiting: here.filter(({ state, fault }) => state === "awaiting" && !fault).map(({ regionId }) => regionId),
    merged: ended.map(({ source, into }) => ({ source: descriptorToProto(source), into })),
  };
}
