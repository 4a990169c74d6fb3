/** A merge of a few bytes has every replica write the whole value anew. No message size shows that, so it is bounded here, before the log. */
import { RheaError, type Scheduler } from "@rhea/common";
import type { Command } from "@rhea/proto";
import { ruleOf } from "../region/commands/table.js";
import { afterEachAnswer, type ReplySink } from "../region/reply-sink.js";
import type { RegionView } from "../region/view.js";
import type { UserShare } from "./user-share.js";

/** What one user's open commands may copy, over all regions. Who finds some left gets all that it needs. */
const MOST_BYTES = 2 << 20;
/** A large copy counts on after its answer, for about as long as the engine takes to write it. */
const LINGER_MS_PER_BYTE = 16 / 2 ** 20;
const RETRY_MS = 25;

/** Counts what the command will copy. Returns the sink for its answer, or SERVER_BUSY. */
export function admitCopy(
  region: RegionView,
  command: Command,
  share: UserShare,
  sink: ReplySink,
): ReplySink | RheaError {
  if (ruleOf(command).copies !== true || !region.isLeader) return sink;
  if (share.copiedBytes >= MOST_BYTES) {
    const why = `merges of this user are rewriting ${share.copiedBytes} bytes of values; retry later`;
    return new RheaError("SERVER_BUSY", `store ${region.context.storeId}: ${why}`, {
      details: { retryAfterMs: RETRY_MS },
    });
  }
  const bytes = storedBytes(region, command);
  share.copiedBytes += bytes;
  return { ...sink, ...afterEachAnswer(sink, () => giveBack(share, bytes, region.context.env.scheduler)) };
}

function storedBytes({ context }: RegionView, command: Command): number {
  try {
    return ruleOf(command)
      .views(command)
      .reduce((sum, key) => sum + (context.overlay.get(key)?.length ?? 0), 0);
  } catch {
    // Applying the command reads the row too, and reports the damage.
    return 0;
  }
}

function giveBack(share: UserShare, bytes: number, scheduler: Scheduler): void {
  const lingerMs = Math.floor(bytes * LINGER_MS_PER_BYTE);
  if (lingerMs === 0) share.copiedBytes -= bytes;
  else scheduler.setTimer(lingerMs, () => (share.copiedBytes -= bytes));
}
