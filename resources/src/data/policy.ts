/**
 * What a RheaData asks of the keys under its prefix: history, rules and protection. Pure.
 *
 * Regions hold the policy, so it cannot change in the transaction that changes the keys. The inventory therefore
 * records that there may be one before it is set, and names a manager until it is removed (sync.ts).
 */
import { hash } from "node:crypto";
import { parseDuration } from "@rhea/common";
import { RECORD_PREFIX, asksForNothing, policyProblem, type KeyPolicyInit } from "@rhea/proto";
import type { RheaDataSpec } from "../index.js";
import type { PolicyDigests } from "./records.js";
import { refusal, type Refusal } from "./refusal.js";

const PARTS = ["history", "rules", "protection"] as const;

export interface Rule {
  readonly keys: string;
  /** As JSON. */
  readonly schema: string;
}

/** A KeyPolicy without the prefix and name that identify it. */
export interface Policy extends Pick<KeyPolicyInit, "history"> {
  readonly rules: readonly Rule[];
  readonly protectedKeys: readonly string[];
}

export const NO_POLICY: Policy = { rules: [], protectedKeys: [] };

/** Does not check the schemas, which takes time: see `RuleChecker`. `keys` are the declared ones, with the prefix. */
export function policyOf(spec: RheaDataSpec, rules: readonly Rule[], keys: readonly string[]): Policy | Refusal {
  const { prefix, history, driftPolicy } = spec;
  const { versions = 10, maxAge = "30d" } = history ?? {};
  const policy = {
    ...(history && { history: { versions, maxAgeMs: parseDuration(maxAge).value ?? Number.MAX_SAFE_INTEGER } }),
    rules,
    protectedKeys: driftPolicy === "Reject" ? keys.map((key) => key.slice(prefix.length)) : [],
  };
  if (asksForNothing(policy)) return policy;
  if (prefix.startsWith(RECORD_PREFIX) || RECORD_PREFIX.startsWith(prefix))
    return refusal("InvalidPolicy", `its prefix overlaps ${RECORD_PREFIX}, which is reserved for ownership records`);
  // With the longest name, so that the size is within the limit under any name.
  const problem = policyProblem({ ...policy, prefix, name: "n".repeat(253) });
  return problem === undefined ? policy : refusal("InvalidPolicy", problem);
}

/** Has only the parts that the policy asks for. */
export function digestsOf({ history, rules, protectedKeys }: Policy): PolicyDigests {
  const digest = (part: unknown) => hash("sha256", JSON.stringify(part)).slice(0, 16);
  return {
    ...(history && { history: digest(history) }),
    ...(rules.length > 0 && { rules: digest(rules) }),
    ...(protectedKeys.length > 0 && { protection: digest(protectedKeys) }),
  };
}

/** Says how a policy that is not in force differs from the one that was applied last, such as `history on`. */
export function describePolicyChanges(before: PolicyDigests | undefined, policy: Policy): string[] {
  const after = digestsOf(policy);
  const changes = PARTS.filter((part) => before?.[part] !== after[part]).map((part) => {
    if (after[part] === undefined) return `${part} off`;
    return `${part} ${before?.[part] === undefined ? "on" : "changed"}`;
  });
  // Otherwise a restore or an interrupted sync has changed it, and stores do not say how.
  return changes.length > 0 ? changes : ["history, rules and protection reset"];
}
