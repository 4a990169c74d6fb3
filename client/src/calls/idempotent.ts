/** The calls for writes that carry an idempotency key (docs/internals/idempotency-keys.md). */
import { CommandKind, IDEMPOTENCY } from "@rhea/proto";
import type { IdempotencyKey, IdempotentCalls } from "@rhea/proto";
import { encodeKey } from "../keys.js";
import { acquireOnce } from "../locks/idempotent-lock.js";
import type { Operation } from "../sending/operation.js";
import { ReadCall } from "../snapshots/read-call.js";
import { commandResult, encodeCommand, send, type CallContext, type StepOptions } from "./call-context.js";

/** The lowest key. Its region takes all claims, so that two requests with one key meet wherever they write. */
const CLAIMS_KEY = "\0";

function claim(ctx: CallContext, key: IdempotencyKey): Promise<void> {
  return ReadCall.run(ctx, "claim an idempotency key", undefined, async (call) => {
    const encode = (operation: Operation): void => encodeCommand(ctx, operation, { kind: CommandKind.CMD_CLAIM });
    const options: StepOptions = { ...call.options, [IDEMPOTENCY]: key };
    // A claim changes nothing that the caller can see, so its failure must not report an unknown outcome.
    await send(
      ctx,
      { name: call.name, routeKey: CLAIMS_KEY, isReadOnly: true, encode, decode: commandResult },
      options,
    );
  });
}

export function createIdempotentCalls(ctx: CallContext): IdempotentCalls {
  return {
    claim: (key) => claim(ctx, key),
    lock: async (key, target, options) => acquireOnce(ctx, key, encodeKey(target), options),
  };
}
