/**
 * `execute`: calls a stored procedure, a JavaScript function that every replica runs. One that escapes the sandbox can
 * make replicas diverge.
 */
import { RheaError, asBuffer, toLatin1 } from "@rhea/common";
import { CommandKind, callProblem } from "@rhea/proto";
import { encodeKey, encodeValue, type Key } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { CallContext } from "./call-context.js";
import { sendAtomic } from "./atomic-command.js";

/** Which procedure to run, and on what. */
export interface ProcedureCall {
  /** As its module exports them. */
  readonly name: string;
  readonly version: number;
  /** All keys that it may read or write: 1 to 256. */
  readonly keys: readonly Key[];
  /** Up to 64 KiB, often JSON. Default: empty. */
  readonly args?: string | undefined;
}

/** The client's call for procedures. */
export interface ExecuteCalls {
  /**
   * Runs a procedure atomically, at most once, and resolves with what it returns (docs/guides/procedures.md). Rejects
   * with PROCEDURE_FAILED if it throws or goes over a limit, which changes nothing; PROCEDURE_NOT_FOUND if a store of
   * the region lacks it.
   */
  execute(call: ProcedureCall, options?: CallOptions): Promise<string | undefined>;
}

export function createExecuteCalls(ctx: CallContext): ExecuteCalls {
  return {
    async execute(given, options) {
      const { name, version, keys, args = "" } = { ...given };
      // A string would be taken for a list of its letters.
      if (!Array.isArray(keys)) throw new RheaError("INVALID_ARGUMENT", "execute: keys is no list");
      const entries = Array.from(keys, (key: Key) => ({ key: encodeKey(key) }));
      const [procedure, value] = [{ name, version }, encodeValue(args, "args")];
      const problem = callProblem(procedure, entries.length, value);
      if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `execute: ${problem}`);
      const call = {
        name: "execute",
        keys: entries.map(({ key }) => toLatin1(key)),
        command: { kind: CommandKind.CMD_EXECUTE, procedure, entries, value },
      };
      const result = await sendAtomic(ctx, call, options);
      return result.value === null ? undefined : asBuffer(result.value).toString();
    },
  };
}
