/**
 * Gives `bench` and `check` a unique temporary key prefix and deletes it afterwards, because they run on clusters with
 * real data.
 */
import { randomBytes } from "node:crypto";
import { RheaError, shellLine } from "@rhea/common";
import { startProgress, type Progress } from "../diagnostics.js";
import { interruptible, type CommandContext } from "./context.js";

/** The temporary key range of one run. */
export interface Scratch {
  /** The prefix of all the run's keys. It was unused before the run. */
  readonly prefix: string;
  /** The exclusive end of the prefix's range. */
  readonly end: string;
  /** Ctrl-C: start nothing more. */
  readonly signal: AbortSignal;
  readonly progress: Progress;
  /** Records a failed write. If its outcome is unknown, it may still be applied after the cleanup. */
  writeFailed(error: RheaError): void;
}

/** The outcome of the run and its cleanup. */
export interface ScratchResult<Result> {
  readonly result: Result;
  readonly isInterrupted: boolean;
  /** Why the keys could not be removed. The user has been warned; the command must not end with 0. */
  readonly cleanupError: RheaError | undefined;
}

/**
 * Runs `work` under a new prefix that begins with `base`, and removes all keys there when it ends, fails or is
 * interrupted. `work` must not end before its last write has.
 */
export async function withScratch<Result>(
  context: CommandContext,
  { name, base = "" }: { readonly name: string; readonly base?: string | undefined },
  work: (scratch: Scratch) => Promise<Result>,
): Promise<ScratchResult<Result>> {
  const stem = `${base}rheactl-${name}-${randomBytes(8).toString("hex")}`;
  // "0" is the character after "/", so the range holds exactly the keys with the prefix.
  const [prefix, end] = [`${stem}/`, `${stem}0`];
  const client = await context.client();
  const isEmpty = async () => (await client.scan({ start: prefix, end, limit: 1, returnValue: false })).length === 0;
  if (!(await isEmpty())) throw new RheaError("ALREADY_EXISTS", `${name}: there are keys under ${prefix}: try again`);
  const progress = startProgress(context);
  const advice = shellLine(["rheactl", "del", "--prefix", prefix]);
  let ambiguousWrites = 0;
  const writeFailed = ({ details }: RheaError): void => {
    if (details.maybeApplied !== false) ambiguousWrites++;
  };
  const remove = async (): Promise<RheaError | undefined> => {
    progress.clear();
    try {
      await client.deleteRange(prefix, end);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      // A read-only user has written nothing.
      if (code === "PERMISSION_DENIED" && (await isEmpty().catch(() => false))) return undefined;
      progress.warn(`the keys of this run are still there; to remove them: ${advice}`, { prefix });
      return new RheaError(code, `${name}: its keys could not be removed: ${message}`, { cause: thrown });
    }
    if (ambiguousWrites > 0) {
      progress.warn(`${ambiguousWrites} writes got no answer and may still arrive; to remove them: ${advice}`, {
        prefix,
      });
    }
    return undefined;
  };
  return interruptible(context.cli, async ({ signal }) => {
    signal.addEventListener("abort", () =>
      progress.warn(`stopping, then removing the keys under ${prefix}`, { prefix }),
    );
    const result = await work({ prefix, end, signal, progress, writeFailed }).catch(async (thrown: unknown) => {
      await remove();
      throw thrown;
    });
    return { result, isInterrupted: signal.aborted, cleanupError: await remove() };
  });
}
