/** Moves a region's history time with each entry, and dates the entry's writes by it. */
import { FenceMode, VERSION_ROWS_LEVEL, type Origin } from "@rhea/proto";
import type { StateChange } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import { correctPolicyTimes } from "../policies/change-policies.js";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";
import { correctedTo, isCorrectedBy, raisedTo, startedAt } from "./clock.js";

/** Starts the history time if the region has none. */
export function raiseHistoryTime(state: ReplicatedState, timeMs: number): void {
  const { historyClock, time } = state;
  state.historyClock = historyClock ? raisedTo(historyClock, timeMs) : startedAt(timeMs, time.timestamp);
}

/**
 * The change that begins an entry with this timestamp: the history time reaches the leader's wall time, and the times
 * that the entry's transactions bring from other regions. Undefined if the region keeps none.
 */
export function advanceHistoryTime(
  region: Region,
  timestamp: number,
  entryCommands: readonly EntryCommand[],
): StateChange | undefined {
  const { historyClock: clock, policies, fence } = region;
  if (clock === undefined && policies.isEmpty) return undefined;
  const { origin, featureLevel = 0 } = entryCommands[0] ?? {};
  // A standby's rows must stay those of its primary.
  if (!origin || featureLevel < VERSION_ROWS_LEVEL || fence?.mode === FenceMode.FENCE_MIRROR) return undefined;
  let { timeMs } = origin;
  for (const { command } of entryCommands)
    if (command.txn !== null) timeMs = Math.max(timeMs, command.txn.historyMs, command.txn.origin?.timeMs ?? 0);
  return (state) => {
    if (clock === undefined) state.historyClock = startedAt(timeMs, timestamp);
    else if (!isCorrectedBy(clock, timeMs))
      state.historyClock = raisedTo(clock, timeMs, Math.max(0, timestamp - state.time.timestamp));
    else {
      state.historyClock = correctedTo(clock, timeMs);
      correctPolicyTimes(region, clock, state.historyClock.timeMs)(state);
      region.context.overlay.markDirty(region);
    }
  };
}

/** The author and the time of a command's writes. Null for an entry from before any policy. */
export function originOf({ historyClock }: Region, { origin, command, featureLevel }: EntryCommand): Origin | null {
  if (origin === null || featureLevel < VERSION_ROWS_LEVEL) return origin;
  const timeMs = Math.max(origin.timeMs, historyClock?.timeMs ?? 0, command.txn?.historyMs ?? 0);
  return timeMs === origin.timeMs ? origin : { author: origin.author, timeMs };
}
