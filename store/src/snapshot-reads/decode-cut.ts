/** Decodes a client's request to read several regions at one instant, with a bound on the work. */
import { RheaError } from "@rhea/common";
import { LIMITS, ReadCut, SNAPSHOT_LIMITS, hasManyFields } from "@rhea/proto";

/** A part has at most eight fields, unless it lists keys. */
const MAX_CUT_FIELDS = 8 * SNAPSHOT_LIMITS.lockedRegions + LIMITS.readKeys;

/** Undefined if it is too long to decode. */
export function decodeCut(bytes: Uint8Array): ReadCut | undefined {
  try {
    // Count the fields inside `parts` (field 1) too, before decoding allocates an object for each.
    return hasManyFields(bytes, { 1: {} }, MAX_CUT_FIELDS) ? undefined : ReadCut.decode(bytes);
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", "a cut's bytes are malformed", { cause });
  }
}
