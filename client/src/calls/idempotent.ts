/** The calls for writes that carry an idempotency key (docs/internals/idempotency-keys.md). */
import { RheaError, toLatin1 } from "@rhea/common";
import { CommandKind, IDEMPOTENCY, IDEMPOTENCY_LEVEL, needsLevel } from "@rhea/proto";
import type { IdempotencyKey, IdempotentCalls } from "@rhea/proto";
import { encodeKey } from "../keys.js";
import { acquireOnce } from "../locks/idempotent-lock.js";
import type { Operation } from "../sending/operation.js";
import { ReadCall } from "../snapshots/read-call.js";
import { commandResult, encodeCommand, send, type CallContext, type StepOptions } from "./call-context.js";
import { hasLevel } from "./older-stores.js";

/** The lowest key. Its region takes all claims, so that two requests with one key meet wherever they write. */
const CLAIMS_KEY = "\0";

function claim(ctx: CallContext, key: IdempotencyKey, target: Uint8Array | undefined): Promise<void> {
  return ReadCall.run(ctx, "claim an idempotency key", undefined, async (call) => {
    // The claim would be refused too, but only at its deadline, or by an older store as a lack of grants.
    if (target !== undefined && !(await hasLevel(call, IDEMPOTENCY_LEVEL, toLatin1(target) || CLAIMS_KEY)))
      throw new RheaError("VERSION_UNSUPPORTED", needsLevel("Idempotency-Key", IDEMPOTENCY_LEVEL));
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
    claim: (key, target) => claim(ctx, key, target),
    lock: async (key, target, options) => acquireOnce(ctx, key, encodeKey(target), options),
  };
}
