/**
 * Applies committed entries: the only place where a region's replicated state changes by commands.
 *
 * Every replica must reach the same state, also when it replays its log after a crash. An outcome therefore depends
 * only on the entry and the region's replicated state: the time and the feature level come from the entry, and its
 * epoch is checked again here. The local clock decides only when apply yields.
 */
import { EMPTY_BYTES, LONG_STEP_BYTES, RheaError, yieldBeforeLongStep, toLatin1 } from "@rhea/common";
import {
  CommandKind,
  KEY_CHECK_LEVEL,
  KeepChanges,
  SNAPSHOTS_LEVEL,
  Sweep,
  TTL_LEVEL,
  decodeLoggedCommand,
  type Command,
  type CommandResultInit,
  type ProcedureCode,
} from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { SLICE_MS, nextTurn } from "../base/time-slices.js";
import { expiryGroupsOf } from "./expiry/expiry-group.js";
import { findExpired } from "./expiry/sweep-step.js";
import { encodeApplied, encodeResult } from "../format/command-result.js";
import type { Epoch } from "../format/descriptor.js";
import { decodeEntry } from "../format/entry.js";
import { encodeEnvelope } from "../format/value-envelope.js";
import { APPLY_MERGE } from "./merge/apply-merge.js";
import { keyOutOfRange, touchedKeys } from "./commands/command-range.js";
import { APPLIED, type Change, type Decision, type ScannedRanges } from "./commands/decision.js";
import {
  decide,
  isKeyspaceCommand,
  needsOwnEntry,
  passesFence,
  requireDecidable,
  ruleOf,
  type StandaloneKind,
} from "./commands/table.js";
import { deleteRange } from "./delete-range.js";
import { EntryView } from "./entry-view.js";
import { epochError, fencedError, frozenError, keyError, mergingError } from "./epoch-errors.js";
import { prefetchForApply } from "./prefetch.js";
import { ENTRY_KEYS, isCheckedFor } from "./proposals.js";
import { prepareRaise } from "./raise.js";
import type { Region } from "./region.js";
import { responseToDuplicate } from "./duplicates.js";
import { ProposedEntry, type PendingCommand } from "./reply-sink.js";
import { applySplit } from "./split.js";
import { prepareFence } from "./standby/fence.js";
import { prepareMirror } from "./standby/mirror.js";
import { writeRevision, type Row } from "./write-revision.js";
import { applyQuarantine, applyVerify } from "./verify/apply-verify.js";
import { deferOrReject, unlockedRows } from "./transactions/apply-guards.js";
import { checksRanges } from "./transactions/range-checks.js";
import { scanRanges } from "./transactions/scan-ranges.js";

/** Limit on the bytes of cached results that one entry returns for duplicate commands. */
const REPEATED_BYTES = 2 << 20;

/** One command of an entry. `pending` is set if the command was proposed on this store. */
interface EntryCommand {
  /** The entry's level, not the store's: replicas learn of a new level at different times and would diverge. */
  readonly featureLevel: number;
  /** The procedures' code comes from the entry too, because stores may have different ones installed. */
  readonly procedures: readonly ProcedureCode[];
  readonly command: Command;
  readonly user: number;
  readonly pending: PendingCommand | undefined;
  /** A key that the region does not own: the command is refused, and leaves nothing behind. */
  readonly outOfRangeKey: Uint8Array | undefined;
}

/** A decoded entry. The proposer takes it from memory, and other replicas decode the log. */
interface ReadEntry {
  readonly epoch: Epoch;
  readonly timestamp: number;
  readonly applications: readonly EntryCommand[];
}

/**
 * Applies entries in order. Returns a promise if an entry is slow or the time slice is used up; later entries wait for
 * it. If apply stops early (an error, or the peer was destroyed), local proposers of the remaining entries get an
 * unknown outcome, because other replicas may apply them.
 */
export function applyEntries(region: Region, entries: readonly CommittedEntry[], from = 0): void | Promise<void> {
  const { clock, scheduler } = region.context.env;
  const untilMs = clock.monotonicMs() + SLICE_MS;
  for (let i = from; i < entries.length; i++) {
    const entry = entries[i];
    if (entry === undefined) break;
    if (region.state === "destroyed") {
      abandon(entries, i, gone(region));
      break;
    }
    const fail = (error: unknown): never => {
      abandon(entries, i, RheaError.from(error));
      throw error;
    };
    let done: Promise<void> | undefined;
    try {
      if (region.fault !== undefined) throw region.fault;
      done = applyEntry(region, entry) ?? undefined;
    } catch (error) {
      fail(error);
    }
    if (i + 1 < entries.length && clock.monotonicMs() > untilMs) done ??= nextTurn(scheduler);
    if (done !== undefined) return done.then(() => applyEntries(region, entries, i + 1), fail);
  }
}

function gone({ regionId, context }: Region): RheaError {
  return new RheaError("REGION_NOT_FOUND", `region ${regionId} left store ${context.storeId}`, {
    details: { regionId },
  });
}

function abandon(entries: readonly CommittedEntry[], from: number, cause: RheaError): void {
  const details = { ...cause.details, maybeApplied: true };
  const error = new RheaError(cause.code, cause.message, { cause, details });
  for (const { context } of entries.slice(from)) if (context instanceof ProposedEntry) context.fail(error);
}

function applyEntry(region: Region, entry: CommittedEntry): void | Promise<void> {
  if (entry.data.length === 0) {
    region.advance(entry.index, entry.term);
    return;
  }
  const { context } = entry;
  const proposed = context instanceof ProposedEntry ? context : undefined;
  const { epoch, timestamp, applications: entryCommands } = readEntry(region, entry, proposed);
  if (proposed !== undefined) region.proposals.settle(proposed, true);
  const first = entryCommands[0];
  // A frozen merge source must not change, not even its clock: its replicas are at different applied indexes when the
  // merge commits.
  if (!region.isFrozen) region.time.advance(timestamp, proposed !== undefined);
  else if (first?.command.kind !== CommandKind.CMD_MERGE_ROLLBACK) {
    proposed?.fail(frozenError(region));
    region.advance(entry.index, entry.term);
    return;
  }
  if (region.isFenced && !entryCommands.every(({ command }) => passesFence(command))) {
    proposed?.fail(fencedError());
    region.advance(entry.index, entry.term);
    return;
  }
  if (first !== undefined && isKeyspaceCommand(first.command) && epoch.version === region.descriptor.epoch.version) {
    region.context.onApplied(entryCommands.length);
    return region.context.keyspaces.apply(region, entry, entryCommands);
  }
  if (
    first !== undefined &&
    (needsOwnEntry(first.command) || (entryCommands.length === 1 && takesLong(entry, first.command)))
  )
    return applyStandalone(region, entry, epoch, first);
  const done = (): void => {
    region.context.onApplied(entryCommands.length);
    region.advance(entry.index, entry.term);
  };
  if (epoch.version === region.descriptor.epoch.version) {
    return withView(region, entry, entryCommands, (view) => {
      applyUserCommands(region, entry, entryCommands, view, proposed);
      done();
    });
  }
  for (const { command, pending } of entryCommands) {
    pending?.sink.error(pending.id, epochError(region, epoch, touchedKeys(command)));
  }
  done();
}

/**
 * Prefetches the values that the commands read, then calls `then`. Throws VERSION_UNSUPPORTED or CORRUPTION before
 * anything has changed.
 */
function withView(
  region: Region,
  entry: CommittedEntry,
  entryCommands: readonly EntryCommand[],
  then: (view: EntryView) => void | Promise<void>,
): void | Promise<void> {
  for (const { command } of entryCommands) requireDecidable(command);
  const { overlay, env } = region.context;
  const [first] = entryCommands;
  const commands = entryCommands.map(({ command, outOfRangeKey }) =>
    outOfRangeKey === undefined ? command : undefined,
  );
  const before = region.changes.beginEntry();
  const get = (key: string): Buffer | undefined =>
    region.intents.isAbsent(key) ? undefined : (before ?? overlay).get(key);
  const view = new EntryView({ get }, first?.featureLevel ?? 1, region.time.timestamp);
  const onPause = (ms: number): void => first?.pending?.sink.onSlowWork?.(ms);
  const replaced = before?.replacedKeys(commands) ?? [];
  const readReplaced = (): Promise<void> | undefined => before?.readAhead(env, replaced, onPause);
  const read = (): Promise<void> | undefined =>
    view.readAhead(env, commands, entry.data.length, onPause)?.then(readReplaced) ?? readReplaced();
  const reading = prefetchForApply(region, commands, replaced)?.then(read) ?? read();
  if (reading === undefined) return then(view);
  return reading.then(() => (region.state === "destroyed" ? abandon([entry], 0, gone(region)) : then(view)));
}

function readEntry(region: Region, entry: CommittedEntry, proposed: ProposedEntry | undefined): ReadEntry {
  const { context, descriptor } = region;
  const toEntryCommand = (
    { featureLevel, procedures }: Pick<EntryCommand, "featureLevel" | "procedures">,
    command: Command,
    user: number,
    pending?: PendingCommand,
  ): EntryCommand => ({
    user,
    featureLevel,
    procedures,
    command,
    pending,
    outOfRangeKey: featureLevel < KEY_CHECK_LEVEL ? undefined : keyOutOfRange(command, descriptor),
  });
  if (proposed !== undefined) {
    const { timestamp, epoch, pending } = proposed;
    return {
      timestamp,
      epoch,
      applications: pending.map((one) => toEntryCommand(proposed, one.command, one.user ?? 0, one)),
    };
  }
  const payload = decodeEntry(entry.data, entry.index);
  const { stamp: timestamp, version, confVer, featureLevel, commands, user } = payload;
  if (featureLevel > context.featureLevel) context.onFeatureLevel(featureLevel);
  const entryCommands = commands.map((bytes) =>
    toEntryCommand(payload, decodeLoggedCommand(bytes, featureLevel), user),
  );
  return { timestamp, epoch: { version, confVer }, applications: entryCommands };
}

function applyUserCommands(
  region: Region,
  entry: CommittedEntry,
  entryCommands: readonly EntryCommand[],
  view: EntryView,
  proposed: ProposedEntry | undefined,
): void {
  let busy: RheaError | undefined;
  const repeated = { bytes: 0 };
  let position = 0;
  for (const entryCommand of entryCommands) {
    const { command, pending, outOfRangeKey } = entryCommand;
    if (outOfRangeKey !== undefined) pending?.sink.error(pending.id, keyError(region, toLatin1(outOfRangeKey)));
    else if (deferOrReject(region, entry, command, pending)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else if (position === 0 && !view.admits(command, 0)) rejectForRetry(region, entryCommand, view);
    else if (!view.admits(command, position)) pending?.sink.error(pending.id, (busy ??= tooMuchRead(region)));
    else if (respondFromSession(region, entryCommand, repeated)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else applyUserCommand(region, entryCommand, view);
    position++;
    if (proposed !== undefined) proposed.respondedCount++;
  }
}

function tooMuchRead({ regionId }: Region, maybeApplied = false): RheaError {
  const why = "too many large values are compared or returned at once; retry";
  return new RheaError("PROPOSAL_DROPPED", `region ${regionId}: ${why}`, { details: { regionId, maybeApplied } });
}

/** Rejects a command that read too many expired values, and deletes them so that its retry makes progress. */
function rejectForRetry(region: Region, { command, pending }: EntryCommand, view: EntryView): void {
  const keys = view.expiredKeys(command);
  for (const key of keys) view.forget(key);
  writeRevision(region, keys.map(deletion));
  pending?.sink.error(pending.id, tooMuchRead(region));
}

function applyUserCommand(region: Region, entryCommand: EntryCommand, view: EntryView): void {
  const { result, changes, copiedBytes = 0 } = decideAndCount(region, view, entryCommand);
  view.noteReturned((result.value?.length ?? 0) + copiedBytes);
  for (const { key } of changes) view.forget(key);
  if (changes.length > 0)
    writeRevision(region, changes.map(rowEncoder(region, entryCommand, changes.length)), entryCommand.command.txn?.id);
  finish(region, entryCommand, result);
}

function decideAndCount(region: Region, view: EntryView, entryCommand: EntryCommand, ranges?: ScannedRanges): Decision {
  const { command, pending, featureLevel, procedures } = entryCommand;
  const before = view.viewedBytes;
  const decision = decide(view.get, command, {
    timestamp: region.time.timestamp,
    revision: region.revision + 1,
    procedures,
    sequenceFloor: region.sequenceFloor,
    expiryOf: view.expiryOf,
    epochVersion: region.descriptor.epoch.version,
    featureLevel,
    revisionOf: view.revisionOf,
    ranges,
  });
  pending?.sink.onValuesRead?.(Math.max(view.viewedBytes - before, decision.copiedBytes ?? 0));
  // Builds at earlier feature levels logged a TTL but ignored it.
  return featureLevel < TTL_LEVEL ? decision : withExpiry(decision, command, view, region.time.timestamp);
}

function withExpiry(decision: Decision, command: Command, view: EntryView, timestamp: number): Decision {
  const { ttlMs } = command;
  const { ttl } = ruleOf(command);
  if (ttl === undefined || ttl === "extends" || (ttlMs === 0 && ttl === "clears")) return decision;
  const changes = decision.changes.map(({ key, value }) => ({
    key,
    value,
    expiresAt: ttlMs === 0 ? view.expiryOf(key) : timestamp + ttlMs,
  }));
  return { ...decision, changes };
}

/** Encodes the `count` changes of a command for the next revision. */
function rowEncoder(region: Region, { command, featureLevel }: EntryCommand, count: number): (change: Change) => Row {
  const revision = region.revision + 1;
  const hasGroups = featureLevel >= SNAPSHOTS_LEVEL && (count > 1 || command.txn !== null);
  const groupOf = hasGroups ? expiryGroupsOf(command.txn?.id ?? `${region.regionId}/${revision}`) : undefined;
  return ({ key, value, expiresAt, isExpiryKept, revision: kept }) => {
    const group = expiresAt === undefined || isExpiryKept ? undefined : groupOf?.(expiresAt - region.time.timestamp);
    return { key, envelope: value && encodeEnvelope(key, value, kept ?? revision, expiresAt, group) };
  };
}

const deletion = (key: string): Row => ({ key, envelope: undefined });

function takesLong({ data }: CommittedEntry, command: Command): boolean {
  return command.entries.length > ENTRY_KEYS || data.length > LONG_STEP_BYTES || checksRanges(command);
}

/**
 * Encodes a large command's rows in chunks, yielding to the event loop between them, then publishes them atomically.
 */
async function applyInSteps(
  region: Region,
  entry: CommittedEntry,
  entryCommand: EntryCommand,
  view: EntryView,
  ranges: ScannedRanges | undefined,
): Promise<void> {
  const { env } = region.context;
  if (!view.admits(entryCommand.command, 0)) {
    rejectForRetry(region, entryCommand, view);
    region.advance(entry.index, entry.term);
    return;
  }
  const { result, changes } = decideAndCount(region, view, entryCommand, ranges);
  const rowOf = rowEncoder(region, entryCommand, changes.length);
  const rows: Row[] = [];
  for (const change of changes) {
    if (rows.length % ENTRY_KEYS === 0) await yieldBeforeLongStep(env.scheduler);
    rows.push(rowOf(change));
  }
  await yieldBeforeLongStep(env.scheduler);
  if (region.state === "destroyed") {
    abandon([entry], 0, gone(region));
    return;
  }
  if (rows.length > 0) writeRevision(region, rows, entryCommand.command.txn?.id);
  finish(region, entryCommand, result);
  region.advance(entry.index, entry.term);
}

/**
 * Responds to a retry with the cached result. `repeated` counts the bytes returned this way; it is leader-local and
 * affects no state.
 */
function respondFromSession(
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
  if (response instanceof RheaError) pending.sink.error(pending.id, response);
  else {
    repeated.bytes += response.length;
    pending.sink.onValuesRead?.(response.length);
    pending.sink.command(pending.id, response);
  }
  return true;
}

/** Encodes a command's result, caches it in the client's session, and responds. */
function finish(region: Region, entryCommand: EntryCommand, result: CommandResultInit): void {
  const { command, pending } = entryCommand;
  const { revision, sessions } = region;
  const { excessRewriteBytes } = sessions;
  const bytes = result === APPLIED ? encodeApplied(revision) : encodeResult({ ...result, revision });
  if (command.clientId.length > 0 && !sessions.record(command, bytes, entryCommand, region.time.timestamp))
    region.context.largeResults.put(command, bytes);
  if (sessions.excessRewriteBytes > excessRewriteBytes)
    region.context.rewrites.spend(entryCommand.user, sessions.excessRewriteBytes - excessRewriteBytes);
  if (command.kind === CommandKind.CMD_INVOKE) region.context.onInvoked(command);
  pending?.sink.command(pending.id, bytes);
}

async function applyStandalone(
  region: Region,
  entry: CommittedEntry,
  epoch: Epoch,
  entryCommand: EntryCommand,
): Promise<void> {
  const { command, pending, outOfRangeKey } = entryCommand;
  region.context.onApplied(1);
  const isCurrent = isCheckedFor(command, epoch, region.descriptor.epoch);
  if (!isCurrent || outOfRangeKey !== undefined) {
    const refusal = isCurrent
      ? keyError(region, toLatin1(outOfRangeKey ?? command.key))
      : epochError(region, epoch, touchedKeys(command));
    pending?.sink.error(pending.id, refusal);
    region.advance(entry.index, entry.term);
    return;
  }
  if (region.mergeState !== undefined && command.kind === CommandKind.CMD_SPLIT) {
    pending?.sink.error(pending.id, mergingError(region.regionId, region.mergeState));
    region.advance(entry.index, entry.term);
    return;
  }
  if (deferOrReject(region, entry, command, pending) || respondFromSession(region, entryCommand)) {
    region.advance(entry.index, entry.term);
    return;
  }
  if (needsOwnEntry(command)) return STANDALONE_HANDLERS[command.kind](region, entry, entryCommand);
  const ranges = checksRanges(command) ? await scanRanges(region, command, pending?.sink) : undefined;
  if (region.state === "destroyed") {
    abandon([entry], 0, gone(region));
    return;
  }
  return withView(region, entry, [entryCommand], (view) => applyInSteps(region, entry, entryCommand, view, ranges));
}

type StandaloneHandler = (region: Region, entry: CommittedEntry, entryCommand: EntryCommand) => void | Promise<void>;

/** Handlers for commands that have an entry to themselves. Each advances the applied index. */
const STANDALONE_HANDLERS: Record<StandaloneKind, StandaloneHandler> = {
  ...APPLY_MERGE,
  [CommandKind.CMD_SPLIT]: (region, entry, { command, pending }) => applySplit(region, entry, command, pending),
  [CommandKind.CMD_VERIFY]: (region, entry, { command, pending }) => applyVerify(region, entry, command, pending),
  [CommandKind.CMD_QUARANTINE]: (region, entry, { command, pending }) =>
    applyQuarantine(region, entry, command, pending),
  [CommandKind.CMD_EXPIRE_SESSIONS]: (region, entry, entryCommand) => {
    const { step, issuedAt } = entryCommand.command;
    region.sessions.expire(region.descriptor, step, region.time.timestamp, issuedAt === 0 ? Infinity : issuedAt);
    finish(region, entryCommand, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_KEEP_CHANGES]: (region, entry, entryCommand) => {
    region.changes.renewLease(KeepChanges.decode(entryCommand.command.value ?? EMPTY_BYTES));
    finish(region, entryCommand, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_SWEEP]: async (region, entry, entryCommand) => {
    const step = Sweep.decode(entryCommand.command.value ?? EMPTY_BYTES);
    const { env, overlay } = region.context;
    await overlay.prefetch(step.rows.map(toLatin1), "high");
    const state = region.changes.beginEntry() ?? overlay;
    const { keys, isTruncated } = await findExpired(env, state, step.rows, region.time.timestamp);
    if (region.state === "destroyed") {
      abandon([entry], 0, gone(region));
      return;
    }
    const unlocked = unlockedRows(region, keys);
    if (unlocked.length > 0) writeRevision(region, unlocked.map(deletion));
    if (isTruncated || unlocked.length < keys.length) region.expiries.abandonScan();
    region.expiries.follow(step, entry.index);
    finish(region, entryCommand, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_DELETE_RANGE]: async (region, entry, entryCommand) => {
    const { command, user, pending } = entryCommand;
    const takeEffect = await deleteRange(region, command, user, (ms) => pending?.sink.onSlowWork?.(ms));
    applyPrepared(region, entry, entryCommand, takeEffect);
  },
  [CommandKind.CMD_RAISE]: async (region, entry, entryCommand) =>
    applyPrepared(region, entry, entryCommand, await prepareRaise(region, entryCommand.command)),
  [CommandKind.CMD_FENCE]: async (region, entry, entryCommand) =>
    applyPrepared(region, entry, entryCommand, await prepareFence(region, entryCommand.command)),
  [CommandKind.CMD_MIRROR]: async (region, entry, entryCommand) =>
    applyPrepared(region, entry, entryCommand, await prepareMirror(region, entryCommand.command)),
};

function applyPrepared(
  region: Region,
  entry: CommittedEntry,
  entryCommand: EntryCommand,
  takeEffect: RheaError | (() => void),
): void {
  if (region.state === "destroyed") {
    abandon([entry], 0, gone(region));
    return;
  }
  const { pending } = entryCommand;
  if (takeEffect instanceof RheaError) pending?.sink.error(pending.id, takeEffect);
  else {
    takeEffect();
    finish(region, entryCommand, APPLIED);
  }
  region.advance(entry.index, entry.term);
}
