/** Applies the commands that read and write keys, whose semantics are in `commands/`, and deduplicates them. */
import { RheaError, yieldBeforeLongStep, toLatin1 } from "@rhea/common";
import {
  MIN_LEVEL,
  VERSION_ROWS_LEVEL,
  rulesAt,
  CommandKind,
  isPackOfPuts,
  type Command,
  type CommandResultInit,
} from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { encodeApplied, encodeResult } from "../../format/command-result.js";
import { encodeEnvelope } from "../../format/value-envelope.js";
import {
  type ApplyContext,
  keepsTtls,
  APPLIED,
  type Change,
  type Decision,
  type ScannedRanges,
} from "../commands/decision.js";
import { decide, requireDecidable, ruleOf } from "../commands/table.js";
import { responseToDuplicate } from "../duplicates.js";
import { EntryView } from "../entry-view.js";
import { keyError } from "../epoch-errors.js";
import { expiryGroupsOf } from "../expiry/expiry-group.js";
import { originOf } from "../history/entry-time.js";
import { HistoryRecorder, writtenKeys } from "../history/recorder.js";
import { prefetchForApply } from "../prefetch.js";
import { ENTRY_KEYS } from "../proposals.js";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";
import { ProposedEntry, respondWith } from "../reply-sink.js";
import { deferOrReject } from "../transactions/apply-guards.js";
import { checksRanges } from "../transactions/range-checks.js";
import { scanRanges } from "../transactions/scan-ranges.js";
import { NO_CHANGE, type Outcome, type StateChange } from "./outcome.js";
import { applyPack, unpacked, type EntryReads } from "./packed-puts.js";
import type { EntryCommand } from "./read-entry.js";
import { deletion, writeRevision, type Row } from "./write-revision.js";

/** Limit on the bytes of cached results that one entry returns for duplicate commands. */
const REPEATED_BYTES = 2 << 20;

/** An entry of small commands. Each is decided, written and answered before the next, which may depend on it. */
export function prepareUserCommands(
  region: Region,
  entry: CommittedEntry,
  entryCommands: readonly EntryCommand[],
): Outcome | Promise<Outcome> {
  return withView(region, entry, entryCommands, (view, recorder) => ({
    change: (state) => applyUserCommands(region, state, entry, entryCommands, { view, recorder }),
  }));
}

/** A command that is too large for one turn of the event loop. Its rows are encoded in chunks, and written at once. */
export async function prepareLargeCommand(
  region: Region,
  entry: CommittedEntry,
  entryCommand: EntryCommand,
): Promise<Outcome> {
  const { command, pending } = entryCommand;
  const { scheduler } = region.context.env;
  const ranges = checksRanges(command) ? await scanRanges(region, command, pending?.sink) : undefined;
  if (region.state === "destroyed") return NO_CHANGE;
  return withView(region, entry, [entryCommand], async (view, recorder) => {
    if (!view.admits(command, 0))
      return { change: (state) => rejectForRetry(region, state, entryCommand, { view, recorder }) };
    const { result, changes } = decideAndCount(region, view, entryCommand, ranges);
    const rowOf = rowEncoder(region, entryCommand, changes.length);
    const rows: Row[] = [];
    for (const change of changes) {
      if (rows.length % ENTRY_KEYS === 0) await yieldBeforeLongStep(scheduler);
      rows.push(rowOf(change));
    }
    const history = await recorder?.rowsInSlices(rows, command.txn?.origin, pending?.sink);
    await yieldBeforeLongStep(scheduler);
    const write = (state: ReplicatedState): void => {
      if (rows.length > 0) writeRevision(region, state, rows, command.txn?.id, history);
    };
    return applied(region, entryCommand, write, result);
  });
}

/** The outcome of an entry's only command, which takes effect through `change`. */
export function applied(
  region: Region,
  entryCommand: EntryCommand,
  change: StateChange,
  result: CommandResultInit = APPLIED,
): Outcome {
  const { pending } = entryCommand;
  let bytes: Uint8Array;
  return {
    change: (state) => {
      change(state);
      bytes = recordResult(region, state, entryCommand, result);
    },
    respond: () => pending?.sink.command(pending.id, bytes),
  };
}

/**
 * Prefetches the values that the commands read, then calls `then`. Throws VERSION_UNSUPPORTED or CORRUPTION before
 * anything has changed.
 */
function withView(
  region: Region,
  entry: CommittedEntry,
  entryCommands: readonly EntryCommand[],
  then: (view: EntryView, recorder: HistoryRecorder | undefined) => Outcome | Promise<Outcome>,
): Outcome | Promise<Outcome> {
  for (const { command } of entryCommands) requireDecidable(command);
  const { overlay, env } = region.context;
  const [first] = entryCommands;
  const commands = entryCommands.map(({ command, outOfRangeKey }) =>
    outOfRangeKey === undefined ? command : undefined,
  );
  const before = region.changes.beginEntry();
  const get = (key: string): Buffer | undefined =>
    region.intents.isAbsent(key) ? undefined : (before ?? overlay).get(key);
  const view = new EntryView({ get }, first?.featureLevel ?? MIN_LEVEL, region.time.timestamp);
  const onPause = (ms: number): void => first?.pending?.sink.onSlowWork?.(ms);
  const replaced = before?.replacedKeys(commands) ?? [];
  const recorder =
    first &&
    HistoryRecorder.for(region, first, () =>
      commands.flatMap((one) => (one ? writtenKeys(one, first.featureLevel) : [])),
    );
  const readHistory = (): Promise<void> | undefined => recorder?.readAhead(onPause);
  const readReplaced = (): Promise<void> | undefined =>
    before?.readAhead(env, replaced, onPause)?.then(readHistory) ?? readHistory();
  const read = (): Promise<void> | undefined =>
    view.readAhead(env, commands, entry.data.length, onPause)?.then(readReplaced) ?? readReplaced();
  const reading = prefetchForApply(region, commands, replaced)?.then(read) ?? read();
  if (reading === undefined) return then(view, recorder);
  return reading.then(() => (region.state === "destroyed" ? NO_CHANGE : then(view, recorder)));
}

function applyUserCommands(
  region: Region,
  state: ReplicatedState,
  entry: CommittedEntry,
  entryCommands: readonly EntryCommand[],
  reads: EntryReads,
): void {
  const { view, recorder } = reads;
  const proposed = entry.context instanceof ProposedEntry ? entry.context : undefined;
  let busy: RheaError | undefined;
  const repeated = { bytes: 0 };
  const apply = (entryCommand: EntryCommand, position: number): void => {
    const { command, pending, outOfRangeKey } = entryCommand;
    if (outOfRangeKey !== undefined) pending?.sink.error(pending.id, keyError(region, toLatin1(outOfRangeKey)));
    else if (deferOrReject(region, entry, command, pending)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else if (position === 0 && !view.admits(command, 0)) rejectForRetry(region, state, entryCommand, reads);
    else if (!view.admits(command, position) || recorder?.admits(command) === false)
      pending?.sink.error(pending.id, (busy ??= tooMuchRead(region)));
    else if (respondFromSession(region, entryCommand, repeated)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else applyUserCommand(region, state, entryCommand, reads);
  };
  let position = 0;
  for (const entryCommand of entryCommands) {
    if (!isPackOfPuts(entryCommand.command)) apply(entryCommand, position);
    else if (!applyPack(region, state, entryCommand, reads))
      for (const put of unpacked(region, entryCommand)) apply(put, position);
    position++;
    if (proposed !== undefined) proposed.respondedCount++;
  }
}

function tooMuchRead({ regionId }: Region, maybeApplied = false): RheaError {
  const why = "too many large values are compared or returned at once; retry";
  return new RheaError("PROPOSAL_DROPPED", `region ${regionId}: ${why}`, { details: { regionId, maybeApplied } });
}

/** Rejects a command that read too many expired values, and deletes them so that its retry makes progress. */
function rejectForRetry(
  region: Region,
  state: ReplicatedState,
  entryCommand: EntryCommand,
  { view, ...reads }: EntryReads,
): void {
  const { command, pending } = entryCommand;
  const keys = view.expiredKeys(command);
  // The command may only read these keys.
  const recorder = reads.recorder ?? HistoryRecorder.for(region, entryCommand, () => keys.map((key) => key.slice(1)));
  for (const key of keys) view.forget(key);
  const rows = keys.map(deletion);
  writeRevision(region, state, rows, undefined, recorder?.rowsFor(rows));
  pending?.sink.error(pending.id, tooMuchRead(region));
}

function applyUserCommand(region: Region, state: ReplicatedState, entryCommand: EntryCommand, reads: EntryReads): void {
  const { view, recorder } = reads;
  const { result, changes, copiedBytes = 0 } = decideAndCount(region, view, entryCommand);
  view.noteReturned((result.value?.length ?? 0) + copiedBytes);
  for (const { key } of changes) view.forget(key);
  if (changes.length > 0) {
    const { txn } = entryCommand.command;
    const rows = changes.map(rowEncoder(region, entryCommand, changes.length));
    writeRevision(region, state, rows, txn?.id, recorder?.rowsFor(rows, txn?.origin, entryCommand.pending?.sink));
  }
  const bytes = recordResult(region, state, entryCommand, result);
  entryCommand.pending?.sink.command(entryCommand.pending.id, bytes);
}

function decideAndCount(region: Region, view: EntryView, entryCommand: EntryCommand, ranges?: ScannedRanges): Decision {
  const { command, pending, featureLevel, procedures } = entryCommand;
  const before = view.viewedBytes;
  const decision = decide(view.get, command, {
    timestamp: region.time.timestamp,
    revision: region.revision + 1,
    procedures,
    origin: command.txn && originOf(region, entryCommand),
    historyMs: featureLevel < VERSION_ROWS_LEVEL || region.policies.isEmpty ? undefined : region.historyClock?.timeMs,
    sequenceFloor: region.sequenceFloor,
    expiryOf: view.expiryOf,
    epochVersion: region.descriptor.epoch.version,
    featureLevel,
    revisionOf: view.revisionOf,
    ranges,
  });
  pending?.sink.onValuesRead?.(Math.max(view.viewedBytes - before, decision.copiedBytes ?? 0));
  return rulesAt(featureLevel).appliesTtls
    ? withExpiry(decision, command, view, { timestamp: region.time.timestamp, featureLevel })
    : decision;
}

function withExpiry(
  decision: Decision,
  command: Command,
  view: EntryView,
  context: Pick<ApplyContext, "timestamp" | "featureLevel">,
): Decision {
  const { ttlMs, clearTtl } = command;
  const { ttl } = ruleOf(command);
  if (ttl === undefined || ttl === "extends") return decision;
  const isKept = keepsTtls(context) ? ttl !== "clears" && !clearTtl : ttl === "keeps";
  if (ttlMs === 0 && !isKept) return decision;
  const changes = decision.changes.map(({ key, value }): Change =>
    ttlMs === 0
      ? { key, value, expiresAt: view.expiryOf(key), isExpiryKept: true }
      : { key, value, expiresAt: context.timestamp + ttlMs },
  );
  return { ...decision, changes };
}

/** Encodes the `count` changes of a command for the next revision. */
function rowEncoder(region: Region, { command, featureLevel }: EntryCommand, count: number): (change: Change) => Row {
  const revision = region.revision + 1;
  const hasGroups = rulesAt(featureLevel).hasExpiryGroups && (count > 1 || command.txn !== null);
  const groupOf = hasGroups ? expiryGroupsOf(command.txn?.id ?? `${region.regionId}/${revision}`) : undefined;
  return ({ key, value, expiresAt, isExpiryKept, revision: kept }) => {
    const group = expiresAt === undefined || isExpiryKept ? undefined : groupOf?.(expiresAt - region.time.timestamp);
    return { key, envelope: value && encodeEnvelope(key, value, kept ?? revision, expiresAt, group) };
  };
}

/**
 * Responds to a retry with the cached result. `repeated` counts the bytes returned this way; it is leader-local and
 * affects no state.
 */
export function respondFromSession(
  region: Region,
  { command, user, pending }: EntryCommand,
  repeated = { bytes: 0 },
): boolean {
  if (command.clientId.length === 0) return false;
  const known = region.sessions.lookup(command, user);
  if (known.kind === "new") return false;
  if (pending === undefined) return true;
  const response =
    repeated.bytes > REPEATED_BYTES ? tooMuchRead(region, true) : responseToDuplicate(region, command, user, known);
  if (!(response instanceof RheaError)) repeated.bytes += response.length;
  respondWith(pending, response);
  return true;
}

/** Encodes a command's result, and caches it in the client's session. */
function recordResult(
  region: Region,
  { revision, sessions }: ReplicatedState,
  entryCommand: EntryCommand,
  result: CommandResultInit,
): Uint8Array {
  const { command } = entryCommand;
  const { excessRewriteBytes } = sessions;
  const bytes = result === APPLIED ? encodeApplied(revision) : encodeResult({ ...result, revision });
  if (command.clientId.length > 0 && !sessions.record(command, bytes, entryCommand, region.time.timestamp))
    region.context.largeResults.put(command, entryCommand.user, bytes);
  if (sessions.excessRewriteBytes > excessRewriteBytes)
    region.context.rewrites.spend(entryCommand.user, sessions.excessRewriteBytes - excessRewriteBytes);
  if (command.kind === CommandKind.CMD_INVOKE) region.context.onInvoked(command);
  return bytes;
}
