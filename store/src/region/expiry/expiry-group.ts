/**
 * Values that one atomic write gives one TTL form an expiry group. Each region expires its members by its own clock,
 * so a reader of several regions needs the group to see all of them or none.
 */
import { createHash } from "node:crypto";
import { SNAPSHOT_LIMITS } from "@rhea/proto";
import { expiryGroupOf, expiryOf } from "../../format/value-envelope.js";

/**
 * Returns the group for each TTL of a write. `writeId` is unique, and the same in all regions of a transaction. Groups
 * are stored in the rows and compared across regions, so changing the hash needs a feature level.
 */
export function expiryGroupsOf(writeId: string): (ttlMs: number) => string {
  let last = { ttlMs: NaN, group: "" };
  return (ttlMs) => {
    if (ttlMs !== last.ttlMs)
      last = { ttlMs, group: createHash("sha256").update(`${writeId} ${ttlMs}`).digest("hex").slice(0, 16) };
    return last.group;
  };
}

/** Whether other members of an expired row's group may still be live at this region time. The row must then be kept. */
export function isInGracePeriod(envelope: Buffer, timestamp: number): boolean {
  return timestamp < expiryOf(envelope) + SNAPSHOT_LIMITS.expirySkewMs && expiryGroupOf(envelope) !== "";
}
