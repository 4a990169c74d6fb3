/**
 * CMD_INVOKE: tells the application around each replica to run a handler (docs/internals/procedures.md). It changes no
 * row, and its result is the same whatever handlers a replica has, so they cannot make replicas diverge.
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { invocationProblem, type Command } from "@rhea/proto";
import { checkKey } from "./checks.js";
import { applied } from "./decision.js";
import { writesNothing } from "./writes.js";

function check({ key, handler, value }: Command): void {
  checkKey(key);
  const problem = invocationProblem(handler, value ?? EMPTY_BYTES);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `invoke: ${problem}`);
}

/** The rule for CMD_INVOKE in `table.ts`. */
export const INVOKE_RULE = {
  from: "client",
  keys: "key",
  conflicts: "none",
  grows: true,
  writes: writesNothing,
  check,
  readSet: (): readonly string[] => [],
  decide: () => applied([]),
} as const;
