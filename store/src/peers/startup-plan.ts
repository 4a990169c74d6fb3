/**
 * Crash recovery at startup: compares the region records with the raft log and decides what to do with each group.
 * Pure.
 */
import { RheaError } from "@rhea/common";
import { Command, CommandKind } from "@rhea/proto";
import type { GroupLog as WholeLog } from "@rhea/raft";
import { decodeEntry } from "../format/entry.js";
import type { MarkerCheck } from "../overlay/batch-markers.js";
import type { Region } from "../region/region.js";
import type { StoredRegion } from "../region/replicated-state.js";
import type { RegionFault } from "../base/api.js";

/** What is examined of a group's log. */
export type GroupLog = Pick<
  WholeLog,
  "groupId" | "lifecycle" | "hardState" | "pendingInstall" | "truncatedIndex" | "lastIndex" | "entries"
>;

/** What to do with one group. */
export type StartupAction =
  /** Resume the group. `unfinished` is the snapshot install or range deletion that the crash may have interrupted. */
  | { readonly kind: "start"; readonly stored: StoredRegion; readonly unfinished: Region["unfinished"] }
  /** Start it with its log at the first index: a crash came between the records and the log. */
  | { readonly kind: "startNewLog"; readonly stored: StoredRegion }
  /** An empty peer that waits for a snapshot (which may be staged already). */
  | {
      readonly kind: "await";
      readonly regionId: number;
      readonly peerId: number;
      readonly stored: StoredRegion | undefined;
    }
  /** The tombstone is durable, the rest of the destruction is not. */
  | { readonly kind: "finishDestroy"; readonly stored: StoredRegion }
  /** An uninitialized peer that never reached the raft log. */
  | { readonly kind: "drop"; readonly stored: StoredRegion }
  /** The group must not start. `markCorrupt`: the log has no corruption marker ("condemned" record) yet. */
  | {
      readonly kind: "fault";
      readonly stored: StoredRegion | undefined;
      readonly group: RegionFault;
      readonly reason: string;
      readonly markCorrupt: boolean;
    };

/** The error of a peer that must stop. */
export function peerFault(regionId: number, reason: string): RheaError {
  return new RheaError("CORRUPTION", `region ${regionId}: ${reason}; remove this peer and add it again`, {
    details: { regionId },
  });
}

/**
 * Plans every group that appears in the records or in the log. The source of a committed merge must already appear
 * destroyed in `groups` (`finishMerges`), or it would look like a log that has lost its data.
 */
export function planStartup(
  stored: readonly StoredRegion[],
  groups: Iterable<GroupLog>,
  markers: MarkerCheck,
): StartupAction[] {
  const logs = new Map([...groups].map((group) => [group.groupId, group]));
  const plan: StartupAction[] = [];
  for (const region of stored) {
    const { regionId } = region.record.descriptor;
    plan.push(planStored(region, logs.get(regionId), markers));
    logs.delete(regionId);
  }
  for (const group of logs.values()) {
    const recovery = planUnknown(group);
    if (recovery !== undefined) plan.push(recovery);
  }
  return plan;
}

function faultOf(regionId: number, peerId: number, stored: StoredRegion | undefined) {
  return (reason: string, markCorrupt: boolean): StartupAction => ({
    kind: "fault",
    stored,
    group: { regionId, peerId, error: peerFault(regionId, reason) },
    reason,
    markCorrupt,
  });
}

function planStored(stored: StoredRegion, log: GroupLog | undefined, markers: MarkerCheck): StartupAction {
  const { record } = stored;
  const { regionId } = record.descriptor;
  const fault = faultOf(regionId, record.peerId, stored);
  if (log === undefined || (log.lifecycle.state === "destroyed" && log.lifecycle.peerId < record.peerId)) {
    if (record.awaitingSnapshot) return { kind: "drop", stored };
    if (!record.logStarted) return { kind: "startNewLog", stored };
    return fault("its data is here, but the log has no record of it", false);
  }
  const { lifecycle } = log;
  if (lifecycle.state === "destroyed") return { kind: "finishDestroy", stored };
  if (lifecycle.state === "condemned") return fault(lifecycle.reason, false);
  if (lifecycle.peerId !== record.peerId) {
    return fault(`the log belongs to peer ${lifecycle.peerId}, the data to peer ${record.peerId}`, true);
  }
  if (record.awaitingSnapshot) return { kind: "await", regionId, peerId: record.peerId, stored };
  if (markers.kind === "lostAny" || (markers.kind === "lost" && markers.regions.has(regionId))) {
    return fault(`the key-value engine lost batch ${markers.sequence}, which may have held writes of it`, true);
  }
  return { kind: "start", stored, unfinished: unfinishedWork(stored.applied.index, log) };
}

/**
 * A snapshot that was being installed, or a deletion that is the next entry: both change the engine step by step,
 * before the applied index moves.
 */
function unfinishedWork(applied: number, log: GroupLog): Region["unfinished"] {
  if (log.pendingInstall !== undefined && applied < log.pendingInstall.index) return "snapshot";
  if (applied < log.truncatedIndex || applied >= log.lastIndex) return undefined;
  const [next] = log.entries(applied + 1, applied + 2, 0);
  const isDeletion = next?.type === "normal" && next.data.length > 0 && deletesRange(next.data, next.index);
  return isDeletion ? "deletion" : undefined;
}

function deletesRange(entry: Uint8Array, index: number): boolean {
  try {
    const [command] = decodeEntry(entry, index).commands;
    return command !== undefined && Command.decode(command).kind === CommandKind.CMD_DELETE_RANGE;
  } catch {
    return false; // what cannot be read was not begun either; applying it will say why
  }
}

function planUnknown(group: GroupLog): StartupAction | undefined {
  const { groupId, lifecycle } = group;
  if (lifecycle.state === "destroyed") return undefined;
  const fault = faultOf(groupId, lifecycle.peerId, undefined);
  if (lifecycle.state === "condemned") return fault(lifecycle.reason, false);
  const isEmpty = group.truncatedIndex === 0 && group.lastIndex === 0;
  if (isEmpty || group.pendingInstall !== undefined) {
    return { kind: "await", regionId: groupId, peerId: lifecycle.peerId, stored: undefined };
  }
  return fault(`the log has it up to ${group.lastIndex} but its data is gone`, true);
}
