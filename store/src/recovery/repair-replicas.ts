/** Changes replicas in recovery mode. Every change is repeatable, and durable when it resolves. */
import { RheaError, fromLatin1, subtractRanges } from "@rhea/common";
import { CommandKind, Raise, toBytes, type RepairReplicasRequest } from "@rhea/proto";
import { execute } from "../region/region-handle.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { descriptorFromProto, type RegionDescriptor } from "../format/descriptor.js";
import { notLeaderError } from "../region/epoch-errors.js";
import type { Region } from "../region/region.js";

/** Added to a region's version, so that clients prefer it to routes from lost splits and merges. */
const VERSION_MARGIN = 1_000;

export async function repairReplicas(engine: StoreEngineCore, request: RepairReplicasRequest): Promise<void> {
  const { destroyer } = engine.recoveryParts();
  // A merge may have absorbed a replica. The caller sees that in its next survey.
  const change = async (regionId: number, run: (region: Region) => Promise<void>): Promise<void> => {
    const region = engine.internal(regionId);
    if (region === undefined) return;
    await run(region);
    await region.context.overlay.flush();
  };
  const [discarded, finished] = [request.discard.map(descriptorFromProto), request.finish.map(descriptorFromProto)];
  const results = await Promise.allSettled([
    ...request.reset.map((regionId) => change(regionId, reset)),
    ...discarded.map(({ regionId, epoch }) => change(regionId, (region) => destroyer.discard(region, epoch))),
    ...finished.map((wanted) => change(wanted.regionId, (region) => finish(region, wanted, request))),
  ]);
  for (const result of results) if (result.status === "rejected") throw RheaError.from(result.reason);
}

/** Commits the replica's whole log, and makes it the only member. */
async function reset(region: Region): Promise<void> {
  const { peerId, node, context } = region;
  if (region.isLeader) {
    // Only a sole voter can lead in isolation. Raft resets no leader, but this one can remove its learners.
    for (const peer of region.descriptor.peers) if (peer.peerId !== peerId) await node?.removePeer(peer.peerId);
  } else await node?.resetPeers([{ peerId, storeId: context.storeId, role: "voter" }]);
}

/** Changing the record outside the log is safe here: no other replica exists, and new ones start from a snapshot. */
async function finish(region: Region, wanted: RegionDescriptor, counters: RepairReplicasRequest): Promise<void> {
  const { descriptor, regionId } = region;
  if (!region.isLeader || region.isCatchingUp) throw notLeaderError(region);
  if (descriptor.peers.length !== 1 || descriptor.epoch.version !== wanted.epoch.version)
    throw new RheaError("EPOCH_NOT_MATCH", `region ${regionId} has changed since the survey: retry`);
  if (subtractRanges(wanted, [descriptor]).length > 0)
    throw new RheaError("INVALID_ARGUMENT", `region ${regionId}: a recovery cannot widen its range`);
  const stored = region.stored();
  const { start, end } = wanted;
  const epoch = { ...descriptor.epoch, version: descriptor.epoch.version + VERSION_MARGIN };
  region.overrideDescriptor({ ...descriptor, start, end, epoch }, { endsMerge: true });
  for (const range of subtractRanges(descriptor, [wanted])) {
    const record = { ...stored.record, descriptor: { ...descriptor, ...range } };
    region.context.retain({ ...stored, record }, "a forced recovery found a newer region for this range");
  }
  await region.context.overlay.flush();
  const { sequenceMargin, keyspaceMargin } = counters;
  const revision = Math.max(counters.revision, region.revision + 1);
  const value = toBytes(Raise, { revision, sequenceMargin, keyspaceMargin });
  await execute(region, { kind: CommandKind.CMD_RAISE, key: fromLatin1(start), endKey: fromLatin1(end), value });
}
