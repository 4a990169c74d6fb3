/** Validates calls of stored procedures, identically in clients and stores. */
import { isUtf8 } from "node:buffer";
import { PROCEDURE_LIMITS } from "./limits.js";

const NAME = /^[A-Za-z][\w.-]{0,62}$/;
const MAX_VERSION = 2 ** 32 - 1;

interface Named {
  readonly name: unknown;
  readonly version: unknown;
}

/** What is wrong with a procedure's name or version, if anything. */
export function nameProblem({ name, version }: Named): string | undefined {
  if (typeof name !== "string" || !NAME.test(name))
    return "the name must begin with a letter, and have up to 63 letters, digits, dots, dashes and underscores";
  const isVersion = typeof version === "number" && Number.isInteger(version) && version >= 1 && version <= MAX_VERSION;
  return isVersion ? undefined : `the version must be a whole number in 1..${MAX_VERSION}`;
}

/** What is wrong with a call on this many keys, if anything. */
export function callProblem(procedure: Named, keys: number, args: Uint8Array): string | undefined {
  const { argumentBytes } = PROCEDURE_LIMITS;
  if (keys === 0) return "no keys are given: name at least one, which chooses the region";
  if (keys > PROCEDURE_LIMITS.keys) return `${keys} keys are given; at most ${PROCEDURE_LIMITS.keys} are allowed`;
  if (args.length > argumentBytes)
    return `the arguments have ${args.length} bytes; at most ${argumentBytes} are allowed`;
  return isUtf8(args) ? nameProblem(procedure) : "the arguments are not UTF-8";
}
