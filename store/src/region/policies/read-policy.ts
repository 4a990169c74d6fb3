/** Serves READ_POLICY: an applier sees whether its policy is in force, and a preview which policies apply. */
import { isInRange, toLatin1 } from "@rhea/common";
import type { Read, ReadResultInit } from "@rhea/proto";
import { boundOutOfRange } from "../commands/command-range.js";
import { keyError } from "../epoch-errors.js";
import type { RegionView } from "../view.js";
import { encodeParts, isOf, type Part } from "./policy-index.js";

export function readPolicy(region: RegionView, read: Read): ReadResultInit {
  const outside = boundOutOfRange(read, region.descriptor);
  if (outside !== undefined) throw keyError(region, toLatin1(outside));
  const [start, end] = [toLatin1(read.key), toLatin1(read.endKey)];
  const parts = region.policies.overlapping({ start, end });
  if (read.policyId !== "") return { value: encodeParts(parts.filter(isOf(read.policyId))) };
  // The caller may have no grant for the other protected keys.
  const within = ({ policy, ...part }: Part): Part => {
    const isAsked = (key: string): boolean => isInRange(toLatin1(Buffer.from(policy.prefix + key)), start, end);
    return { ...part, policy: { ...policy, protectedKeys: policy.protectedKeys.filter(isAsked) } };
  };
  return { value: encodeParts(parts.map(within)) };
}
