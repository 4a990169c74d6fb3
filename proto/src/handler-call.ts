/** Validates invocations of embedded nodes' handlers, identically in clients and stores. */
import { PROCEDURE_LIMITS } from "./limits.js";
import { nameProblem } from "./procedure-call.js";

/** What is wrong with a handler's name, if anything. Handlers are named as procedures are. */
export function handlerNameProblem(name: unknown): string | undefined {
  return nameProblem({ name, version: 1 });
}

/** What is wrong with an invocation, if anything. */
export function invocationProblem(name: unknown, args: Uint8Array): string | undefined {
  const { argumentBytes } = PROCEDURE_LIMITS;
  if (args.length <= argumentBytes) return handlerNameProblem(name);
  return `the arguments have ${args.length} bytes; at most ${argumentBytes} are allowed`;
}
