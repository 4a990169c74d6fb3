/**
 * Serves READ_RESERVE and READ_RESERVED_KEYS on the leader.
 *
 * A reservation is a transaction's place in the queue for a contended key. It exists only in the leader's memory and
 * blocks no command, so a wrong answer from a deposed leader costs at most a conflict.
 */
import { LIMITS, ReadKind, type ReadResultInit } from "@rhea/proto";
import { checkKeyCount } from "../commands/checks.js";
import { notLeaderError } from "../epoch-errors.js";
import { ownKey } from "../read-rows.js";
import type { PendingRead } from "../reply-sink.js";
import type { RegionView } from "../view.js";

/** Undefined: the queue responds. Clients send these reads as `stale`, because a hint needs no ReadIndex. */
export function readReservations(region: RegionView, pending: PendingRead): ReadResultInit | undefined {
  if (!region.isLeader) throw notLeaderError(region);
  const { read } = pending;
  if (read.kind === ReadKind.READ_RESERVED_KEYS) {
    checkKeyCount(read.keys.length, LIMITS.readKeys);
    const reserved = read.keys.filter((key) => region.reservations.isReserved(ownKey(region, key)));
    return { entries: reserved.map((key) => ({ key })) };
  }
  ownKey(region, read.key);
  region.reservations.serve(pending);
  return undefined;
}
