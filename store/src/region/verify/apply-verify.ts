/**
 * Applies the commands of a replica consistency check: CMD_VERIFY pins the state for hashing, and CMD_QUARANTINE
 * disables divergent replicas. Neither changes data.
 */
import { RheaError } from "@rhea/common";
import type { Command } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { encodeApplied } from "../../format/command-result.js";
import type { Region } from "../region.js";
import type { PendingCommand } from "../reply-sink.js";
import { holdsQuorum } from "./classify.js";

/** Pins the state at this log index. */
export async function applyVerify(
  region: Region,
  entry: CommittedEntry,
  { verify }: Command,
  pending: PendingCommand | undefined,
): Promise<void> {
  region.advance(entry.index, entry.term);
  await region.context.pinnedStates.pin(region, verify?.comparisonId ?? 0);
  pending?.sink.command(pending.id, encodeApplied(region.revision));
}

/**
 * Marks this peer corrupt if it is listed and a quorum remains without the listed peers. It then does not advance its
 * applied index, so a crash before the marker is durable replays the entry.
 */
export async function applyQuarantine(
  region: Region,
  entry: CommittedEntry,
  { quarantine }: Command,
  pending: PendingCommand | undefined,
): Promise<void> {
  const { regionId, peerId, context, confState } = region;
  // `odd` is the wire name for divergent replicas.
  const divergent = quarantine?.odd ?? [];
  const agreeing = (quarantine?.agreeingPeerIds ?? []).filter((id) => !divergent.some((other) => other.peerId === id));
  const own = divergent.find((other) => other.peerId === peerId);
  if (!holdsQuorum(confState, agreeing)) {
    region.advance(entry.index, entry.term);
    const why = `peers ${agreeing.join(", ")} are no longer a quorum of it`;
    pending?.sink.error(
      pending.id,
      new RheaError("OPERATION_REFUSED", `region ${regionId}: nothing is quarantined: ${why}`),
    );
    return;
  }
  if (own === undefined) {
    region.advance(entry.index, entry.term);
    pending?.sink.command(pending.id, encodeApplied(region.revision));
    return;
  }
  // Transfer leadership first, which is faster than an election timeout.
  if (region.isLeader) {
    await region
      .requireNode()
      .transferLeadershipTo("any")
      .catch(() => undefined);
  }
  throw context.markCorrupt(region, `quarantined, its data is kept until it is replaced: ${own.reason}`);
}
