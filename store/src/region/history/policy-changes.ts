/** What a change of policies means for the histories that they keep, and for the region's history time. */
import { EMPTY_BYTES, RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { KeyPolicy, LostInterval, VERSION_ROWS_LEVEL, inventoryKey } from "@rhea/proto";
import type { Prepared, StateChange } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import { prepareFinishPolicies, prepareSetPolicy } from "../policies/change-policies.js";
import { isOf } from "../policies/policy-index.js";
import type { Region } from "../region.js";
import { trimRange } from "./edit-history.js";
import { originOf, raiseHistoryTime } from "./entry-time.js";

/** Applies CMD_SET_POLICY. Before limits change, the former ones are enforced, in as many entries as that takes. */
export async function setPolicy(region: Region, entryCommand: EntryCommand): Promise<Prepared> {
  const { command, featureLevel } = entryCommand;
  const nowMs = originOf(region, entryCommand)?.timeMs ?? 0;
  const prepared = prepareSetPolicy(region, command, nowMs);
  if (prepared instanceof RheaError || featureLevel < VERSION_ROWS_LEVEL) return prepared;
  const policy = KeyPolicy.decode(command.value ?? EMPTY_BYTES);
  const [start, end, resumeKey] = [
    toLatin1(command.key),
    toLatin1(command.endKey),
    toLatin1(command.expect ?? EMPTY_BYTES),
  ];
  const keepsLimits = region.policies.across({ start, end }).every((parts) => {
    const former = parts.find(isOf(inventoryKey(policy)))?.policy.history;
    return former?.versions === policy.history?.versions && former?.maxAgeMs === policy.history?.maxAgeMs;
  });
  const trimmed = keepsLimits
    ? undefined
    : await trimRange(region, { start: resumeKey > start ? resumeKey : start, end });
  if (trimmed?.next !== undefined) return { change: trimmed.change, rest: { expect: fromLatin1(trimmed.next) } };
  return (state) => {
    trimmed?.change(state);
    // The trim may have taken the revision for which the policy's rows were encoded.
    const change = prepareSetPolicy(region, command, nowMs);
    if (!(change instanceof RheaError)) change(state);
    if (!state.policies.isEmpty) raiseHistoryTime(state, nowMs);
  };
}

/** Applies CMD_FINISH_POLICIES. Later writes are dated after the gap, whatever the clocks of the two clusters say. */
export function finishPolicies(region: Region, { command, featureLevel }: EntryCommand): StateChange {
  const change = prepareFinishPolicies(region, command);
  return (state) => {
    change(state);
    if (featureLevel >= VERSION_ROWS_LEVEL && command.value !== null)
      raiseHistoryTime(state, LostInterval.decode(command.value).untilMs);
  };
}
