/** `invoke`: makes the embedded nodes that replicate a key run one of their handlers. */
import { RheaError, toLatin1 } from "@rhea/common";
import { CommandKind, invocationProblem } from "@rhea/proto";
import { encodeKey, encodeValue, type Key, type Value } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { Operation } from "../sending/operation.js";
import { commandResult, encodeCommand, send, type CallContext } from "./call-context.js";

/** Which handler to run, and where. */
export interface HandlerCall {
  /** As in the option `handlers` of `embed`. */
  readonly name: string;
  /** Selects the region. The key need not exist, but a user needs a write grant for it. */
  readonly key: Key;
  /** Up to 64 KiB. Default: empty. */
  readonly args?: Value | undefined;
}

/** The client's call for the handlers of embedded nodes. */
export interface InvokeCalls {
  /**
   * Appends an invocation to the log of the key's region, at most once. Each embedded node with a replica of that
   * region then runs its handler of that name. Resolves when the invocation is committed: it does not wait for
   * handlers, or report whether they exist or succeed.
   */
  invoke(call: HandlerCall, options?: CallOptions): Promise<void>;
}

export function createInvokeCalls(ctx: CallContext): InvokeCalls {
  return {
    async invoke(given, options) {
      const { name: handler, key: givenKey, args = "" } = { ...given };
      const [key, value] = [encodeKey(givenKey), encodeValue(args, "args")];
      const problem = invocationProblem(handler, value);
      if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `invoke: ${problem}`);
      const encode = (operation: Operation): void =>
        encodeCommand(ctx, operation, { kind: CommandKind.CMD_INVOKE, key, handler, value });
      const request = { name: "invoke", routeKey: toLatin1(key), encode, decode: commandResult };
      await send(ctx, request, options);
    },
  };
}
