/** The commands that have an entry to themselves, because they change the region as a whole or take long. */
import { EMPTY_BYTES, RheaError, toLatin1 } from "@rhea/common";
import { CommandKind, KeepChanges, Sweep, rulesAt } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import type { Epoch } from "../../format/descriptor.js";
import { touchedKeys } from "../commands/command-range.js";
import { needsOwnEntry, type StandaloneKind } from "../commands/table.js";
import { deleteRange } from "../delete-range.js";
import { epochError, keyError, mergingError } from "../epoch-errors.js";
import { findExpired } from "../expiry/sweep-step.js";
import { preparePurge, prepareRestoreHistory, prepareTrim } from "../history/edit-history.js";
import { HistoryRecorder } from "../history/recorder.js";
import { APPLY_MERGE } from "../merge/apply-merge.js";
import { finishPolicies, setPolicy } from "../history/policy-changes.js";
import { prepareRestorePolicy } from "../policies/change-policies.js";
import { isCheckedFor } from "../proposals.js";
import { prepareRaise } from "../raise.js";
import type { Region } from "../region.js";
import { prepareSplit } from "../split.js";
import { prepareFence } from "../standby/fence.js";
import { prepareMirror } from "../standby/mirror.js";
import { deferOrReject, unlockedRows } from "../transactions/apply-guards.js";
import { prepareQuarantine, prepareVerify } from "../verify/apply-verify.js";
import { NO_CHANGE, continued, refused, type Outcome, type Prepared, type StateChange } from "./outcome.js";
import type { EntryCommand } from "./read-entry.js";
import { applied, prepareLargeCommand, respondFromSession } from "./user-commands.js";
import { deletion, writeRevision } from "./write-revision.js";

export function prepareStandalone(
  region: Region,
  entry: CommittedEntry,
  epoch: Epoch,
  entryCommand: EntryCommand,
): Outcome | Promise<Outcome> {
  const { command, pending, outOfRangeKey } = entryCommand;
  if (!isCheckedFor(command, epoch, region.descriptor.epoch))
    return refused(pending, epochError(region, epoch, touchedKeys(command)));
  if (outOfRangeKey !== undefined) return refused(pending, keyError(region, toLatin1(outOfRangeKey)));
  if (region.mergeState !== undefined && command.kind === CommandKind.CMD_SPLIT)
    return refused(pending, mergingError(region.regionId, region.mergeState));
  if (deferOrReject(region, entry, command, pending) || respondFromSession(region, entryCommand)) return NO_CHANGE;
  if (needsOwnEntry(command)) return HANDLERS[command.kind](region, entryCommand, entry.index);
  return prepareLargeCommand(region, entry, entryCommand);
}

type Handler = (region: Region, entryCommand: EntryCommand, index: number) => Outcome | Promise<Outcome>;

/** A handler whose `prepare` gives a refusal, or a change that the client's session then records. */
function withSession(
  prepare: (region: Region, entryCommand: EntryCommand, index: number) => Prepared | Promise<Prepared>,
): Handler {
  return async (region, entryCommand, index) => {
    const change = await prepare(region, entryCommand, index);
    if (change instanceof RheaError) return refused(entryCommand.pending, change);
    return "rest" in change ? continued(region, entryCommand.pending, change) : applied(region, entryCommand, change);
  };
}

const HANDLERS: Record<StandaloneKind, Handler> = {
  ...APPLY_MERGE,
  [CommandKind.CMD_SPLIT]: prepareSplit,
  [CommandKind.CMD_VERIFY]: prepareVerify,
  [CommandKind.CMD_QUARANTINE]: prepareQuarantine,
  [CommandKind.CMD_EXPIRE_SESSIONS]: (region, entryCommand) =>
    applied(region, entryCommand, ({ sessions, descriptor, time }) => {
      const { step, issuedAt, idempotency } = entryCommand.command;
      const issuedBefore = issuedAt === 0 ? Infinity : issuedAt;
      if (idempotency === null) sessions.expire(descriptor, step, time.timestamp, issuedBefore);
      else if (!rulesAt(entryCommand.featureLevel).routesIdempotencyKeys)
        sessions.keys.expireClaimed(step, time.timestamp, issuedBefore);
      else sessions.keys.expire(time.timestamp, idempotency.maxBytes || undefined);
    }),
  [CommandKind.CMD_KEEP_CHANGES]: (region, entryCommand) =>
    applied(region, entryCommand, () =>
      region.changes.renewLease(KeepChanges.decode(entryCommand.command.value ?? EMPTY_BYTES)),
    ),
  [CommandKind.CMD_SWEEP]: withSession(prepareSweep),
  [CommandKind.CMD_DELETE_RANGE]: withSession(deleteRange),
  [CommandKind.CMD_SET_POLICY]: withSession(setPolicy),
  [CommandKind.CMD_RESTORE_POLICY]: withSession((region, { command }) => prepareRestorePolicy(region, command)),
  [CommandKind.CMD_FINISH_POLICIES]: withSession(finishPolicies),
  [CommandKind.CMD_PURGE_HISTORY]: withSession(preparePurge),
  [CommandKind.CMD_TRIM_HISTORY]: withSession(prepareTrim),
  [CommandKind.CMD_RESTORE_HISTORY]: withSession(prepareRestoreHistory),
  [CommandKind.CMD_RAISE]: withSession((region, { command, featureLevel }) =>
    prepareRaise(region, command, featureLevel),
  ),
  [CommandKind.CMD_FENCE]: withSession((region, { command }) => prepareFence(region, command)),
  [CommandKind.CMD_MIRROR]: withSession(prepareMirror),
};

async function prepareSweep(region: Region, entryCommand: EntryCommand, index: number): Promise<StateChange> {
  const step = Sweep.decode(entryCommand.command.value ?? EMPTY_BYTES);
  const { env, overlay } = region.context;
  await overlay.prefetch(step.rows.map(toLatin1), "high");
  const rows = region.changes.beginEntry() ?? overlay;
  const { keys, isTruncated } = await findExpired(env, rows, step.rows, region.time.timestamp);
  const recorder = HistoryRecorder.for(region, entryCommand, () => keys.map((key) => key.slice(1)));
  await recorder?.readAhead();
  return (state) => {
    const unlocked = unlockedRows(region, keys).map(deletion);
    if (unlocked.length > 0) writeRevision(region, state, unlocked, undefined, recorder?.rowsFor(unlocked));
    if (isTruncated || unlocked.length < keys.length) region.expiries.abandonScan();
    region.expiries.follow(step, index);
  };
}
