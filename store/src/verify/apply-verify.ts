/** What CMD_VERIFY and CMD_QUARANTINE do at their place in the log, the same on every replica. They change nothing of the region's state. */
import { RheaError } from "@rhea/common";
import type { Command } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { encodeApplied } from "../format/command-result.js";
import type { Region } from "../region/region.js";
import type { PendingCommand } from "../region/reply-sink.js";
import { holdsQuorum } from "./judge.js";

/** Fixes the state as it is here for a digest. */
export async function applyVerify(
  region: Region,
  entry: CommittedEntry,
  { verify }: Command,
  pending: PendingCommand | undefined,
): Promise<void> {
  region.advance(entry.index, entry.term);
  await region.context.fixedStates.fix(region, verify?.comparisonId ?? 0);
  pending?.sink.command(pending.id, encodeApplied(region.revision));
}

/**
 * Ends this peer if it is named and a quorum is left without those named. The entry counts as applied only where the peer stays: one that
 * crashes before its end is on record meets the entry again.
 */
export async function applyQuarantine(
  region: Region,
  entry: CommittedEntry,
  { quarantine }: Command,
  pending: PendingCommand | undefined,
): Promise<void> {
  const { regionId, peerId, context, confState } = region;
  const odd = quarantine?.odd ?? [];
  const agreeing = (quarantine?.agreeingPeerIds ?? []).filter((id) => !odd.some((other) => other.peerId === id));
  const own = odd.find((other) => other.peerId === peerId);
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
  // Others take over sooner if they need not find out.
  if (region.isLeader) {
    await region
      .requireNode()
      .transferLeadershipTo("any")
      .catch(() => undefined);
  }
  throw context.condemn(region, `quarantined, its data is kept until it is replaced: ${own.reason}`);
}
