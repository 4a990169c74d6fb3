/**
 * Applies the commands of a replica consistency check: CMD_VERIFY pins the state for hashing, and CMD_QUARANTINE
 * disables divergent replicas. Neither changes data.
 */
import { RheaError } from "@rhea/common";
import { encodeApplied } from "../../format/command-result.js";
import { refused, type Outcome } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import type { Region } from "../region.js";
import { holdsQuorum } from "./classify.js";

/** Pins the state at this log index. */
export function prepareVerify(region: Region, { command, pending }: EntryCommand): Outcome {
  return {
    respond: async () => {
      await region.context.pinnedStates.pin(region, command.verify?.comparisonId ?? 0);
      pending?.sink.command(pending.id, encodeApplied(region.revision));
    },
  };
}

/**
 * Marks this peer corrupt if it is listed and a quorum remains without the listed peers. It then does not advance its
 * applied index, so a crash before the marker is durable replays the entry.
 */
export async function prepareQuarantine(
  region: Region,
  { command: { quarantine }, pending }: EntryCommand,
): Promise<Outcome> {
  const { regionId, peerId, context, confState } = region;
  // `odd` is the wire name for divergent replicas.
  const divergent = quarantine?.odd ?? [];
  const agreeing = (quarantine?.agreeingPeerIds ?? []).filter((id) => !divergent.some((other) => other.peerId === id));
  const own = divergent.find((other) => other.peerId === peerId);
  if (!holdsQuorum(confState, agreeing)) {
    const why = `peers ${agreeing.join(", ")} are no longer a quorum of it`;
    return refused(pending, new RheaError("OPERATION_REFUSED", `region ${regionId}: nothing is quarantined: ${why}`));
  }
  if (own === undefined) return { respond: () => pending?.sink.command(pending.id, encodeApplied(region.revision)) };
  // Transfer leadership first, which is faster than an election timeout.
  if (region.isLeader) {
    await region
      .requireNode()
      .transferLeadershipTo("any")
      .catch(() => undefined);
  }
  throw context.markCorrupt(region, `quarantined, its data is kept until it is replaced: ${own.reason}`);
}
