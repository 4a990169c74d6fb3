/**
 * Coordinates region merges on one store: starts and resumes those whose target it leads, and cleans up merged sources.
 *
 * The target is the region that stays, and the source is the neighbour that it absorbs. Progress is in their replicated
 * merge state, so a new leader resumes a merge, and at most one driver runs per target here. The commit is durable in
 * the engine before the source's raft group is destroyed; `finishMerges` covers a crash in between.
 */
import { RheaError, overlaps, type RegionDetail, type RpcServer } from "@rhea/common";
import { CommandKind, MergeMethods } from "@rhea/proto";
import type { RaftLog } from "@rhea/raft";
import type { GroupLog } from "../peers/startup-plan.js";
import { descriptorToProto, type Epoch, type RegionDescriptor } from "../format/descriptor.js";
import { regionKey, sessionRange } from "../format/keys.js";
import { readMergeTombstone, type MergeTombstone } from "../format/merge-record.js";
import type { KvEngine } from "../kv/engine.js";
import { epochError, mergingError, notLeaderError } from "../region/epoch-errors.js";
import type { Region, RegionMerges } from "../region/region.js";
import { drive } from "./drive.js";
import { StaleReplicas } from "./stale-replicas.js";
import { addMergeService, handleRegionStatuses } from "./merge-service.js";
import { propose, type MergeStore } from "./merge-store.js";
import { isInAttempt, isSameEpoch, whyNotMergeable } from "../region/merge/rules.js";
import { CALL_TIMEOUT, StoreCalls } from "../base/store-calls.js";

/** The most successor regions that the error for a merged region lists. */
const MAX_SUCCESSORS = 16;

export class Merges implements RegionMerges {
  readonly counts = { merged: 0, rolledBack: 0 };
  readonly staleReplicas: StaleReplicas;
  readonly #store: MergeStore;
  readonly #drives = new Map<Region, Promise<string | undefined>>();

  constructor(store: MergeStore) {
    this.#store = store;
    this.staleReplicas = new StaleReplicas(store);
  }

  get isClosed(): boolean {
    return this.#store.isClosing();
  }

  addService(server: RpcServer): void {
    addMergeService(server, this.#store);
  }

  async merge(target: Region, source: RegionDescriptor, epoch: Epoch): Promise<void> {
    const { regionId } = target;
    const refusal = (why: string): RheaError =>
      new RheaError("OPERATION_REFUSED", `region ${regionId}: cannot merge with region ${source.regionId}: ${why}`, {
        details: { regionId },
      });
    if (!target.isLeader) throw notLeaderError(target);
    const isUnderWay = target.mergeState?.state !== "frozen" && target.mergeState?.source.regionId === source.regionId;
    if (!isUnderWay) {
      await this.#requireInitialized(target.descriptor, source);
      const here = await this.#replicaAt(source);
      if (target.mergeState !== undefined) throw mergingError(regionId, target.mergeState);
      if (!isSameEpoch(epoch, target.descriptor.epoch)) throw epochError(target, epoch, []);
      if (here === undefined) throw refusal(`it has no sound replica on store ${this.#store.options.storeId}`);
      if (!isSameEpoch(source.epoch, here.descriptor.epoch)) throw epochError(here, source.epoch, []);
      if (here.mergeState !== undefined) throw mergingError(here.regionId, here.mergeState);
      const why = whyNotMergeable(target.descriptor, here.descriptor);
      if (why !== undefined) throw refusal(why);
      await propose(target, CommandKind.CMD_MERGE_RESERVE, {
        target: target.descriptor,
        source: here.descriptor,
        // Apply replaces this with the entry's index.
        attempt: 0,
      });
    }
    const { mergeState } = target;
    const why = await this.reconcile(target);
    if (readMergeTombstone(this.#store.overlay, source.regionId)?.into === regionId) return;
    if (mergeState !== undefined && isInAttempt(target.mergeState, mergeState)) throw notLeaderError(target);
    throw refusal(`the merge was taken back: ${why ?? "an earlier leader gave it up"}`);
  }

  /**
   * A new peer counts as caught up before its snapshot is installed, which may outlast the merge timeout. Unreachable
   * stores are left to that timeout.
   */
  async #requireInitialized(target: RegionDescriptor, source: RegionDescriptor): Promise<void> {
    const { options } = this.#store;
    const calls = new StoreCalls(options);
    const request = { clusterId: options.clusterId, regionIds: [target.regionId, source.regionId] };
    const query = async ({ storeId }: RegionDescriptor["peers"][number]) => {
      const statuses =
        storeId === options.storeId
          ? handleRegionStatuses(this.#store, request.regionIds)
          : await calls.tryCall(storeId, (channel) => channel.unary(MergeMethods.Fates, request, CALL_TIMEOUT));
      return (statuses?.awaiting ?? []).map((regionId) => ({ regionId, storeId }));
    };
    const [late] = (await Promise.all(target.peers.map(query)).finally(() => calls.close())).flat();
    if (late === undefined) return;
    const { regionId, storeId } = late;
    const what = `its replica on store ${storeId} has yet to load its snapshot`;
    throw new RheaError("SERVER_BUSY", `region ${regionId}: ${what}; retry the merge`, { details: { regionId } });
  }

  /** The replica here may be a moment behind what the caller has learned of its leader. */
  async #replicaAt({ regionId, epoch }: RegionDescriptor): Promise<Region | undefined> {
    const region = this.#store.regions.get(regionId);
    if (region?.state === "live" && !isSameEpoch(epoch, region.descriptor.epoch))
      await region.node?.readIndex().catch(() => undefined);
    return region?.state === "live" && region.fault === undefined ? region : undefined;
  }

  /**
   * Starts the merge driver if this store leads the target and none runs. Resolves like {@link drive}, but never
   * rejects.
   */
  reconcile(region: Region): Promise<string | undefined> | undefined {
    const { mergeState } = region;
    if (mergeState === undefined || mergeState.state === "frozen" || !region.isLeader) return this.#drives.get(region);
    return this.#drives.getOrInsertComputed(region, () => {
      const work = drive(this.#store, region, mergeState).finally(() => this.#drives.delete(region));
      this.#store.destroyer.inBackground(work);
      return work.catch(() => undefined);
    });
  }

  /** Called once a second, with the regions that have changed or have a merge state. */
  tick(regions: readonly Region[]): void {
    for (const region of regions) if (region.mergeState !== undefined) void this.reconcile(region);
    this.staleReplicas.tick(regions);
  }

  onMerged(source: Region): void {
    const { options, destroyer } = this.#store;
    const { regionId } = source;
    this.counts.merged++;
    options.env.logger.log("info", "a region was merged into its neighbour", {
      regionId,
      into: source.mergeState?.target.regionId ?? 0,
    });
    const gone = new RheaError("REGION_NOT_FOUND", `region ${regionId} was merged`, { details: { regionId } });
    source.failPending(this.errorFor(regionId) ?? gone);
    destroyer.inBackground(destroyer.destroyMergeSource(source));
  }

  /**
   * Every merge needs this peer's acknowledgement while it is a member. So a snapshot that extends into the reserved
   * source's range proves that this merge committed.
   */
  async freeRange({ mergeState, peerId, regionId }: Region, incoming: RegionDescriptor): Promise<void> {
    if (mergeState?.state !== "reserved" || !overlaps(incoming, mergeState.source)) return;
    if (
      incoming.epoch.version > mergeState.source.epoch.version &&
      incoming.peers.some((peer) => peer.peerId === peerId)
    )
      await this.staleReplicas.collect({ source: mergeState.source, into: regionId });
  }

  /**
   * For a region that was merged away, returns EPOCH_NOT_MATCH with the local regions that now hold its keys. Undefined
   * if there are none.
   */
  errorFor(regionId: number): RheaError | undefined {
    const { overlay, ranges } = this.#store;
    let tombstone: MergeTombstone | undefined;
    try {
      tombstone = readMergeTombstone(overlay, regionId);
    } catch (error) {
      return RheaError.from(error);
    }
    if (tombstone === undefined) return undefined;
    const { source, into } = tombstone;
    const currentRegions: RegionDetail[] = [];
    for (
      let successor = ranges.find(source.start);
      successor?.state === "live" && currentRegions.length < MAX_SUCCESSORS;
    ) {
      const { descriptor } = successor;
      if (!overlaps(descriptor, source) || descriptor.epoch.version <= source.epoch.version) break;
      currentRegions.push(descriptorToProto(descriptor));
      successor = descriptor.end === "" ? undefined : ranges.find(descriptor.end);
    }
    if (currentRegions.length === 0) return undefined;
    const message = `region ${regionId} was merged into region ${into}: refresh the route and retry`;
    return new RheaError("EPOCH_NOT_MATCH", message, { details: { regionId, currentRegions } });
  }
}

/**
 * The tombstone that the raft log lacks if the process stopped right after a merge commit became durable. Throws
 * CORRUPTION.
 */
export function missingMergeTombstone(kv: KvEngine, { groupId, lifecycle }: Pick<GroupLog, "groupId" | "lifecycle">) {
  if (lifecycle.state === "destroyed" || kv.get(regionKey(groupId)) !== undefined) return undefined;
  const tombstone = readMergeTombstone(kv, groupId);
  return tombstone && ({ state: "destroyed", peerId: lifecycle.peerId, ...tombstone.source.epoch } as const);
}

/** Appends those missing tombstones at startup, before the log is reconciled with the region records. */
export async function finishMerges(kv: KvEngine, log: RaftLog): Promise<void> {
  for (const group of [...log.groups()]) {
    const end = missingMergeTombstone(kv, group);
    if (end === undefined) continue;
    const { groupId } = group;
    const sessions = sessionRange(groupId);
    await kv.clearRange(sessions.start, sessions.end);
    await log.append([{ kind: "destroyed", groupId, peerId: end.peerId, confVer: end.confVer, version: end.version }]);
  }
}
