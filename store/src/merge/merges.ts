/** The merges of one store: those that it leads, its share in those of others, and what they leave behind. */
import { RheaError, type RegionDetail, type RpcServer } from "@rhea/common";
import { CommandKind, MergeMethods } from "@rhea/proto";
import type { RaftLog } from "@rhea/raft";
import type { GroupLog } from "../engine/recovery.js";
import { descriptorToProto, overlaps, type Epoch, type RegionDescriptor } from "../format/descriptor.js";
import { regionKey, sessionRange } from "../format/keys.js";
import { readMergeTombstone, type MergeTombstone } from "../format/merge-record.js";
import type { KvEngine } from "../kv/engine.js";
import { epochError, mergingError, notLeaderError } from "../region/epoch-errors.js";
import type { Region, RegionMerges } from "../region/region.js";
import { drive } from "./drive.js";
import { Leftovers } from "./leftovers.js";
import { addMergeService, answerFates } from "./merge-service.js";
import { propose, type MergeStore } from "./merge-store.js";
import { isBoundBy, isSameEpoch, whyUnfit } from "./rules.js";
import { CALL_TIMEOUT, StoreCalls } from "./store-calls.js";

/** Regions that the error for a merged one names, at most. */
const MAX_HEIRS = 16;

export class Merges implements RegionMerges {
  readonly counts = { merged: 0, takenBack: 0 };
  readonly leftovers: Leftovers;
  readonly #store: MergeStore;
  readonly #drives = new Map<Region, Promise<string | undefined>>();

  constructor(store: MergeStore) {
    this.#store = store;
    this.leftovers = new Leftovers(store);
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
    const isUnderWay = target.bond?.state !== "frozen" && target.bond?.source.regionId === source.regionId;
    if (!isUnderWay) {
      await this.#requireLanded(target.descriptor, source);
      const here = await this.#replicaAt(source);
      if (target.bond !== undefined) throw mergingError(regionId, target.bond);
      if (!isSameEpoch(epoch, target.descriptor.epoch)) throw epochError(target, epoch, []);
      if (here === undefined) throw refusal(`it has no sound replica on store ${this.#store.options.storeId}`);
      if (!isSameEpoch(source.epoch, here.descriptor.epoch)) throw epochError(here, source.epoch, []);
      if (here.bond !== undefined) throw mergingError(here.regionId, here.bond);
      const why = whyUnfit(target.descriptor, here.descriptor);
      if (why !== undefined) throw refusal(why);
      await propose(target, CommandKind.CMD_MERGE_RESERVE, {
        target: target.descriptor,
        source: here.descriptor,
        attempt: 0,
      });
    }
    const { bond } = target;
    const why = await this.look(target);
    if (readMergeTombstone(this.#store.overlay, source.regionId)?.into === regionId) return;
    if (bond !== undefined && isBoundBy(target.bond, bond)) throw notLeaderError(target);
    throw refusal(`the merge was taken back: ${why ?? "an earlier leader gave it up"}`);
  }

  /** A new peer counts as caught up before its snapshot has landed, which may take longer than an attempt has. Silence is left to the attempt. */
  async #requireLanded(target: RegionDescriptor, source: RegionDescriptor): Promise<void> {
    const { options } = this.#store;
    const calls = new StoreCalls(options);
    const request = { clusterId: options.clusterId, regionIds: [target.regionId, source.regionId] };
    const ask = async ({ storeId }: RegionDescriptor["peers"][number]) => {
      const fates =
        storeId === options.storeId
          ? answerFates(this.#store, request.regionIds)
          : await calls.ask(storeId, (channel) => channel.unary(MergeMethods.Fates, request, CALL_TIMEOUT));
      return (fates?.awaiting ?? []).map((regionId) => ({ regionId, storeId }));
    };
    const [late] = (await Promise.all(target.peers.map(ask)).finally(() => calls.close())).flat();
    if (late === undefined) return;
    const { regionId, storeId } = late;
    const what = `its replica on store ${storeId} has yet to load its snapshot`;
    throw new RheaError("SERVER_BUSY", `region ${regionId}: ${what}; retry the merge`, { details: { regionId } });
  }

  /** The replica here may be a moment behind what the caller has heard of its leader. */
  async #replicaAt({ regionId, epoch }: RegionDescriptor): Promise<Region | undefined> {
    const region = this.#store.regions.get(regionId);
    if (region?.state === "live" && !isSameEpoch(epoch, region.descriptor.epoch))
      await region.node?.readIndex().catch(() => undefined);
    return region?.state === "live" && region.fault === undefined ? region : undefined;
  }

  /** Sees to it that the attempt of a target which is led here goes on. The result never rejects, and is that of {@link drive}. */
  look(region: Region): Promise<string | undefined> | undefined {
    const { bond } = region;
    if (bond === undefined || bond.state === "frozen" || !region.isLeader) return this.#drives.get(region);
    let driven = this.#drives.get(region);
    if (driven === undefined) {
      const work = drive(this.#store, region, bond).finally(() => this.#drives.delete(region));
      this.#store.ends.inBackground(work);
      this.#drives.set(region, (driven = work.catch(() => undefined)));
    }
    return driven;
  }

  /** Called once a second, with the regions that have changed or have a bond. */
  tick(regions: readonly Region[]): void {
    for (const region of regions) if (region.bond !== undefined) void this.look(region);
    this.leftovers.tick(regions);
  }

  onAbsorbed(source: Region): void {
    const { options, ends } = this.#store;
    const { regionId } = source;
    this.counts.merged++;
    options.env.logger.log("info", "a region was merged into its neighbour", {
      regionId,
      into: source.bond?.target.regionId ?? 0,
    });
    const gone = new RheaError("REGION_NOT_FOUND", `region ${regionId} was merged`, { details: { regionId } });
    source.failPending(this.errorFor(regionId) ?? gone);
    ends.inBackground(ends.endAbsorbed(source));
  }

  /**
   * While this peer is a member, its range can grow by no other merge than the one that it has reserved: each needs its word. So a snapshot that reaches
   * into the source's range proves the commit.
   */
  async makeWay({ bond, peerId, regionId }: Region, incoming: RegionDescriptor): Promise<void> {
    if (bond?.state !== "reserved" || !overlaps(incoming, bond.source)) return;
    if (incoming.epoch.version > bond.source.epoch.version && incoming.peers.some((peer) => peer.peerId === peerId))
      await this.leftovers.collect({ source: bond.source, into: regionId });
  }

  /** EPOCH_NOT_MATCH with the regions that have its keys here now; undefined unless the region was merged away and there are such. */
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
    for (let heir = ranges.find(source.start); heir?.state === "live" && currentRegions.length < MAX_HEIRS;) {
      const { descriptor } = heir;
      if (!overlaps(descriptor, source) || descriptor.epoch.version <= source.epoch.version) break;
      currentRegions.push(descriptorToProto(descriptor));
      heir = descriptor.end === "" ? undefined : ranges.find(descriptor.end);
    }
    if (currentRegions.length === 0) return undefined;
    const message = `region ${regionId} was merged into region ${into}: refresh the route and retry`;
    return new RheaError("EPOCH_NOT_MATCH", message, { details: { regionId, currentRegions } });
  }
}

/** The end that the log still lacks of a source whose commit was durable in the engine when the process stopped. Throws CORRUPTION. */
export function mergedEnd(kv: KvEngine, { groupId, lifecycle }: Pick<GroupLog, "groupId" | "lifecycle">) {
  if (lifecycle.state === "destroyed" || kv.get(regionKey(groupId)) !== undefined) return undefined;
  const tombstone = readMergeTombstone(kv, groupId);
  return tombstone && ({ state: "destroyed", peerId: lifecycle.peerId, ...tombstone.source.epoch } as const);
}

/** Ends the groups of such sources. Before the log is compared with the engine's records. */
export async function finishMerges(kv: KvEngine, log: RaftLog): Promise<void> {
  for (const group of [...log.groups()]) {
    const end = mergedEnd(kv, group);
    if (end === undefined) continue;
    const { groupId } = group;
    const sessions = sessionRange(groupId);
    await kv.clearRange(sessions.start, sessions.end);
    await log.append([{ kind: "destroyed", groupId, peerId: end.peerId, confVer: end.confVer, version: end.version }]);
  }
}
