/**
 * Each region checks only its own part of a deletion against the user's grants, so a refusal would come after other
 * parts are gone. A store therefore checks the whole deletion first.
 */
import { RheaError } from "@rhea/common";
import { CommandKind, LIMITS } from "@rhea/proto";
import { timeoutOf } from "../options.js";
import { EARLIER_MS, send, setCommand, type CallContext, type CommandBody, type StepOptions } from "./call-context.js";
import type { Piece } from "./fan-out.js";
import { WriteRecord } from "./partial-write.js";

/** Even with the longest keys, so many fill only half of a command. */
const KEYS_PER_CHECK = Math.floor(LIMITS.commandBytes / 2 / LIMITS.keyBytes);

/** Commands that together delete these keys. */
export function* deletionsOf(pieces: readonly Piece[]): Generator<CommandBody> {
  for (let at = 0; at < pieces.length; at += KEYS_PER_CHECK) {
    const entries = pieces.slice(at, at + KEYS_PER_CHECK).map(({ start }) => ({ key: Buffer.from(start, "latin1") }));
    yield { kind: CommandKind.CMD_DELETE_LIST, entries };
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
  const check = { name, routeKey: pieces[0]?.start ?? "", isGrantCheck: true, isReadOnly: true, isStale: true };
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
