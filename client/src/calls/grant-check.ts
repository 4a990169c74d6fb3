/**
 * Each region checks only its own part of a deletion against the user's grants, so a refusal would come after other
 * parts are gone. A store therefore checks the whole deletion first.
 */
import { RheaError } from "@rhea/common";
import { LIMITS, type CommandKind } from "@rhea/proto";
import { timeoutOf } from "../options.js";
import { EARLIER_MS, send, setCommand, type CallContext, type CommandBody, type StepOptions } from "./call-context.js";
import type { Piece } from "./fan-out.js";
import { writeList, type EntryPiece } from "./list-write.js";
import { WriteRecord } from "./partial-write.js";

/** Even with the longest keys, so many fill only half of a command. */
const KEYS_PER_CHECK = Math.floor(LIMITS.commandBytes / 2 / LIMITS.keyBytes);

/** Commands that together have these keys. */
function* commandsOf(kind: CommandKind, pieces: readonly Piece[]): Generator<CommandBody> {
  for (let at = 0; at < pieces.length; at += KEYS_PER_CHECK) {
    const entries = pieces.slice(at, at + KEYS_PER_CHECK).map(({ start }) => ({ key: Buffer.from(start, "latin1") }));
    yield { kind, entries };
  }
}

/**
 * Resolves with the options for the deletion itself, whose `timeoutMs` is what the check has left. Throws a
 * PartialWriteError in which nothing was deleted, with PERMISSION_DENIED if the grants refuse one of the commands.
 */
export async function requireGrants(
  ctx: CallContext,
  { name, pieces, commands }: { name: string; pieces: readonly Piece[]; commands: Iterable<CommandBody> },
  options: StepOptions = {},
): Promise<StepOptions> {
  const { signal, traceparent } = options;
  const [startMs, timeoutMs] = [ctx.clock.monotonicMs(), timeoutOf(options, ctx.options.timeoutMs)];
  const remaining = (): StepOptions => {
    const usedMs = ctx.clock.monotonicMs() - startMs;
    return { timeoutMs: Math.max(1, Math.floor(timeoutMs - usedMs)), [EARLIER_MS]: usedMs };
  };
  const check = { name, routeKey: pieces[0]?.start ?? "", isGrantCheck: true, isReadOnly: true };
  try {
    for (const command of commands)
      await send(
        ctx,
        { ...check, encode: (operation) => setCommand(operation, command), decode: () => undefined },
        { ...remaining(), signal, traceparent },
      );
  } catch (thrown) {
    new WriteRecord(name).end([{ regionId: 0, pieces, maybeApplied: false, error: RheaError.from(thrown) }]);
  }
  return { ...options, ...remaining() };
}

/** As `writeList`, for a kind that destroys data. */
export async function deleteList(
  ctx: CallContext,
  pieces: readonly EntryPiece[],
  call: { readonly name: string; readonly kind: CommandKind },
  options: StepOptions | undefined,
): Promise<void> {
  if (ctx.mayBeUser !== true || pieces.length < 2) return writeList(ctx, pieces, call, options);
  const rest = await requireGrants(ctx, { name: call.name, pieces, commands: commandsOf(call.kind, pieces) }, options);
  // Without a timeout for the call, each batch gets the client's.
  await writeList(ctx, pieces, call, options?.timeoutMs === undefined ? options : rest);
}
