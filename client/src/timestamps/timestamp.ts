/** What a timestamp is made of. */
import { RheaError } from "@rhea/common";
import { TIMESTAMP_LIMITS } from "@rhea/proto";
import { integerOption } from "../option-range.js";

const LOGICAL_BITS = BigInt(TIMESTAMP_LIMITS.logicalBits);
const MAX_LOGICAL = 2 ** TIMESTAMP_LIMITS.logicalBits - 1;

/** A timestamp is `physicalMs * 2 ** 18 + logical`. */
export interface TimestampParts {
  /** Unix time in ms: usually that of PD's leader, and up to a few seconds ahead of it after a failover. */
  readonly physicalMs: number;
  /** Counts within that millisecond, 0 to 262,143. */
  readonly logical: number;
}

/** Takes a timestamp apart. Throws INVALID_ARGUMENT for anything but an unsigned bigint of 64 bits. */
export function timestampParts(timestamp: bigint): TimestampParts {
  if (typeof timestamp !== "bigint" || BigInt.asUintN(64, timestamp) !== timestamp)
    throw new RheaError("INVALID_ARGUMENT", `timestamp: ${timestamp} given, expected a bigint from 0 to 2^64 - 1`);
  return { physicalMs: Number(timestamp >> LOGICAL_BITS), logical: Number(timestamp & BigInt(MAX_LOGICAL)) };
}

/**
 * Puts a timestamp together; without `logical`, the first of that millisecond. Throws INVALID_ARGUMENT for parts out of
 * range.
 */
export function timestampOf(physicalMs: number, logical = 0): bigint {
  const physical = integerOption(physicalMs, "physicalMs", 0, 0, TIMESTAMP_LIMITS.physicalMs);
  return (BigInt(physical) << LOGICAL_BITS) + BigInt(integerOption(logical, "logical", 0, 0, MAX_LOGICAL));
}
