/** CMD_CLAIM: replaces the result of an idempotency key, and changes no row (docs/internals/idempotency-keys.md). */
import { RheaError } from "@rhea/common";
import type { Command } from "@rhea/proto";
import { applied } from "./decision.js";
import { writesNothing } from "./writes.js";

function check({ idempotency }: Command): void {
  if (idempotency === null) throw new RheaError("INVALID_ARGUMENT", "a claim without an idempotency key");
}

/** The rule for CMD_CLAIM in `table.ts`. A full disk takes it, because a delete needs it. */
export const CLAIM_RULE = {
  from: "store",
  keys: "none",
  conflicts: "none",
  grows: false,
  writes: writesNothing,
  check,
  readSet: (): readonly string[] => [],
  decide: () => applied([]),
} as const;
