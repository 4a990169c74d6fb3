/** Applies committed entries: the only place where a region's replicated state changes by commands. */
import { EMPTY_BYTES, LONG_STEP_BYTES, RheaError, yieldBeforeLongStep, toLatin1 } from "@rhea/common";
import {
  CommandKind,
  KeepChanges,
  Sweep,
  decodeLoggedCommand,
  type Command,
  type CommandResultInit,
  type ProcedureCode,
} from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { SLICE_MS, nextTurn } from "../base/time-slices.js";
import { findExpired } from "./expiry/sweep-step.js";
import { encodeApplied, encodeResult } from "../format/command-result.js";
import type { Epoch } from "../format/descriptor.js";
import { decodeEntry } from "../format/entry.js";
import { encodeEnvelope } from "../format/value-envelope.js";
import { APPLY_MERGE } from "./merge/apply-merge.js";
import { keyOutOfRange, touchedKeys } from "./commands/command-range.js";
import { APPLIED, type Change, type Decision } from "./commands/decision.js";
import {
  ROWS_EXPIRE,
  decide,
  isOfKeyspace,
  requireDecidable,
  ruleOf,
  standsAlone,
  type AloneKind,
} from "./commands/table.js";
import { deleteRange } from "./delete-range.js";
import { EntryView } from "./entry-view.js";
import { epochError, frozenError, keyError, mergingError } from "./epoch-errors.js";
import { ENTRY_KEYS, isCheckedFor } from "./proposals.js";
import { prepareRaise } from "./raise.js";
import type { Region } from "./region.js";
import { responseToDuplicate } from "./duplicates.js";
import { ProposedEntry, type PendingCommand } from "./reply-sink.js";
import { applySplit } from "./split.js";
import { writeRevision, type Row } from "./write-revision.js";
import { applyQuarantine, applyVerify } from "./verify/apply-verify.js";
import { deferOrReject, unlockedRows } from "./transactions/apply-guards.js";

/** From this feature level on, apply rejects a command whose key is outside the region. Older entries are checked by epoch version only. */
const KEY_CHECK_LEVEL = 2;
/** Limit on the bytes of cached results that one entry returns for duplicate commands. */
const REPEATED_BYTES = 2 << 20;

/** One command of an entry. `pending` is set if the command was proposed on this store. */
interface Application {
  /** The entry's level, not the store's: replicas learn of a new level at different times and would diverge. */
  readonly featureLevel: number;
  /** From the entry, for the same reason. */
  readonly procedures: readonly ProcedureCode[];
  readonly command: Command;
  readonly user: number;
  readonly pending: PendingCommand | undefined;
  /** A key that the region does not own: the command is refused, and leaves nothing behind. */
  readonly stray: Uint8Array | undefined;
}

/** A decoded entry. The proposer takes it from memory, and other replicas decode the log. */
interface ReadEntry {
  readonly epoch: Epoch;
  readonly stamp: number;
  readonly applications: readonly Application[];
}

/**
 * Applies entries in order. Returns a promise if an entry is slow or the time slice is used up; later entries wait for it. If apply stops early (an
 * error, or the peer was destroyed), local proposers of the remaining entries get an unknown outcome, because other replicas may apply them.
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
  const { epoch, stamp, applications } = readEntry(region, entry, proposed);
  if (proposed !== undefined) region.proposals.settle(proposed);
  const first = applications[0];
  // A frozen merge source must not change, not even its clock: its replicas are at different applied indexes when the merge commits.
  if (!region.isFrozen) region.time.advance(stamp, proposed !== undefined);
  else if (first?.command.kind !== CommandKind.CMD_MERGE_ROLLBACK) {
    proposed?.fail(frozenError(region));
    region.advance(entry.index, entry.term);
    return;
  }
  if (first !== undefined && isOfKeyspace(first.command) && epoch.version === region.descriptor.epoch.version) {
    region.context.onApplied(applications.length);
    return region.context.keyspaces.apply(region, entry, applications);
  }
  if (
    first !== undefined &&
    (standsAlone(first.command) || (applications.length === 1 && takesLong(entry, first.command)))
  )
    return applyAlone(region, entry, epoch, first);
  const done = (): void => {
    region.context.onApplied(applications.length);
    region.advance(entry.index, entry.term);
  };
  if (epoch.version === region.descriptor.epoch.version) {
    return withView(region, entry, applications, (view) => {
      applyUserCommands(region, entry, applications, view, proposed);
      done();
    });
  }
  for (const { command, pending } of applications) {
    pending?.sink.error(pending.id, epochError(region, epoch, touchedKeys(command)));
  }
  done();
}

/** Prefetches the values that the commands read, then calls `then`. Throws VERSION_UNSUPPORTED or CORRUPTION before anything has changed. */
function withView(
  region: Region,
  entry: CommittedEntry,
  applications: readonly Application[],
  then: (view: EntryView) => void | Promise<void>,
): void | Promise<void> {
  for (const { command } of applications) requireDecidable(command);
  const { overlay, env } = region.context;
  const [first] = applications;
  const commands = applications.map(({ command, stray }) => (stray === undefined ? command : undefined));
  const before = region.changes.beginEntry();
  const view = new EntryView(before ?? overlay, first?.featureLevel ?? 1, region.time.stamp);
  const onPause = (ms: number): void => first?.pending?.sink.onSlowWork?.(ms);
  const readReplaced = (): Promise<void> | undefined => before?.readAhead(env, commands, onPause);
  const reading = view.readAhead(env, commands, entry.data.length, onPause)?.then(readReplaced) ?? readReplaced();
  if (reading === undefined) return then(view);
  return reading.then(() => (region.state === "destroyed" ? abandon([entry], 0, gone(region)) : then(view)));
}

function readEntry(region: Region, entry: CommittedEntry, proposed: ProposedEntry | undefined): ReadEntry {
  const { context, descriptor } = region;
  const toApplication = (
    { featureLevel, procedures }: Pick<Application, "featureLevel" | "procedures">,
    command: Command,
    user: number,
    pending?: PendingCommand,
  ): Application => ({
    user,
    featureLevel,
    procedures,
    command,
    pending,
    stray: featureLevel < KEY_CHECK_LEVEL ? undefined : keyOutOfRange(command, descriptor),
  });
  if (proposed !== undefined) {
    const { stamp, epoch, pending } = proposed;
    return {
      stamp,
      epoch,
      applications: pending.map((one) => toApplication(proposed, one.command, one.user ?? 0, one)),
    };
  }
  const payload = decodeEntry(entry.data, entry.index);
  const { stamp, version, confVer, featureLevel, commands, user } = payload;
  if (featureLevel > context.featureLevel) context.onFeatureLevel(featureLevel);
  const applications = commands.map((bytes) => toApplication(payload, decodeLoggedCommand(bytes, featureLevel), user));
  return { stamp, epoch: { version, confVer }, applications };
}

function applyUserCommands(
  region: Region,
  entry: CommittedEntry,
  applications: readonly Application[],
  view: EntryView,
  proposed: ProposedEntry | undefined,
): void {
  let busy: RheaError | undefined;
  const repeated = { bytes: 0 };
  let position = 0;
  for (const application of applications) {
    const { command, pending, stray } = application;
    if (stray !== undefined) pending?.sink.error(pending.id, keyError(region, toLatin1(stray)));
    else if (deferOrReject(region, entry, command, pending)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else if (position === 0 && !view.admits(command, 0)) rejectForRetry(region, application, view);
    else if (!view.admits(command, position)) pending?.sink.error(pending.id, (busy ??= tooMuchRead(region)));
    else if (answeredFromSession(region, application, repeated)) pending?.sink.onValuesRead?.(view.bytesFor(command));
    else applyUserCommand(region, application, view);
    position++;
    if (proposed !== undefined) proposed.answered++;
  }
}

function tooMuchRead({ regionId }: Region, maybeApplied = false): RheaError {
  const why = "too many large values are compared or returned at once; retry";
  return new RheaError("PROPOSAL_DROPPED", `region ${regionId}: ${why}`, { details: { regionId, maybeApplied } });
}

/** Rejects a command that read too many expired values, and deletes them so that its retry makes progress. */
function rejectForRetry(region: Region, { command, pending }: Application, view: EntryView): void {
  const keys = view.expiredKeys(command);
  for (const key of keys) view.forget(key);
  writeRevision(region, keys.map(deletion));
  pending?.sink.error(pending.id, tooMuchRead(region));
}

function applyUserCommand(region: Region, application: Application, view: EntryView): void {
  const { result, changes, copiedBytes = 0 } = decideAndCount(region, view, application);
  view.noteReturned((result.value?.length ?? 0) + copiedBytes);
  for (const { key } of changes) view.forget(key);
  if (changes.length > 0)
    writeRevision(
      region,
      changes.map((change) => rowOf(region, change)),
    );
  finish(region, application, result);
}

function decideAndCount(region: Region, view: EntryView, application: Application): Decision {
  const { command, pending, featureLevel, procedures } = application;
  const before = view.viewedBytes;
  const decision = decide(view.get, command, {
    stamp: region.time.stamp,
    revision: region.revision + 1,
    procedures,
    sequenceFloor: region.sequenceFloor,
  });
  pending?.sink.onValuesRead?.(Math.max(view.viewedBytes - before, decision.copiedBytes ?? 0));
  // Builds at earlier feature levels logged a TTL but ignored it.
  return featureLevel < ROWS_EXPIRE ? decision : withExpiry(decision, command, view, region.time.stamp);
}

function withExpiry(decision: Decision, command: Command, view: EntryView, stamp: number): Decision {
  const { ttlMs } = command;
  const { ttl } = ruleOf(command);
  if (ttl === undefined || (ttlMs === 0 && ttl === "clears")) return decision;
  const changes = decision.changes.map(({ key, value }) => ({
    key,
    value,
    expiresAt: ttlMs === 0 ? view.expiryOf(key) : stamp + ttlMs,
  }));
  return { ...decision, changes };
}

/** For the next revision. */
function rowOf({ revision }: Region, { key, value, expiresAt }: Change): Row {
  return { key, envelope: value && encodeEnvelope(key, value, revision + 1, expiresAt) };
}

const deletion = (key: string): Row => ({ key, envelope: undefined });

function takesLong({ data }: CommittedEntry, { entries }: Command): boolean {
  return entries.length > ENTRY_KEYS || data.length > LONG_STEP_BYTES;
}

/** Encodes a large command's rows in chunks, yielding to the event loop between them, then publishes them atomically. */
async function applyInSteps(
  region: Region,
  entry: CommittedEntry,
  application: Application,
  view: EntryView,
): Promise<void> {
  const { env } = region.context;
  if (!view.admits(application.command, 0)) {
    rejectForRetry(region, application, view);
    region.advance(entry.index, entry.term);
    return;
  }
  const { result, changes } = decideAndCount(region, view, application);
  const rows: Row[] = [];
  for (const change of changes) {
    if (rows.length % ENTRY_KEYS === 0) await yieldBeforeLongStep(env.scheduler);
    rows.push(rowOf(region, change));
  }
  await yieldBeforeLongStep(env.scheduler);
  if (region.state === "destroyed") {
    abandon([entry], 0, gone(region));
    return;
  }
  if (rows.length > 0) writeRevision(region, rows);
  finish(region, application, result);
  region.advance(entry.index, entry.term);
}

/** Responds to a retry with the cached result. `repeated` counts the bytes returned this way; it is leader-local and affects no state. */
function answeredFromSession(
  region: Region,
  { command, user, pending }: Application,
  repeated = { bytes: 0 },
): boolean {
  if (command.clientId.length === 0) return false;
  const known = region.sessions.lookup(command, user);
  if (known.kind === "new") return false;
  if (pending === undefined) return true;
  const answer =
    repeated.bytes > REPEATED_BYTES ? tooMuchRead(region, true) : responseToDuplicate(region, command, user, known);
  if (answer instanceof RheaError) pending.sink.error(pending.id, answer);
  else {
    repeated.bytes += answer.length;
    pending.sink.onValuesRead?.(answer.length);
    pending.sink.command(pending.id, answer);
  }
  return true;
}

/** Encodes a command's result, caches it in the client's session, and responds. */
function finish(region: Region, application: Application, result: CommandResultInit): void {
  const { command, pending } = application;
  const { revision, sessions } = region;
  const { overdrawnBytes } = sessions;
  const bytes = result === APPLIED ? encodeApplied(revision) : encodeResult({ ...result, revision });
  if (command.clientId.length > 0 && !sessions.record(command, bytes, application, region.time.stamp))
    region.context.largeResults.put(command, bytes);
  if (sessions.overdrawnBytes > overdrawnBytes)
    region.context.rewrites.spend(application.user, sessions.overdrawnBytes - overdrawnBytes);
  pending?.sink.command(pending.id, bytes);
}

async function applyAlone(
  region: Region,
  entry: CommittedEntry,
  epoch: Epoch,
  application: Application,
): Promise<void> {
  const { command, pending, stray } = application;
  region.context.onApplied(1);
  const isCurrent = isCheckedFor(command, epoch, region.descriptor.epoch);
  if (!isCurrent || stray !== undefined) {
    const refusal = isCurrent
      ? keyError(region, toLatin1(stray ?? command.key))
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
  if (deferOrReject(region, entry, command, pending) || answeredFromSession(region, application)) {
    region.advance(entry.index, entry.term);
    return;
  }
  if (standsAlone(command)) return ALONE[command.kind](region, entry, application);
  return withView(region, entry, [application], (view) => applyInSteps(region, entry, application, view));
}

type ApplyAlone = (region: Region, entry: CommittedEntry, application: Application) => void | Promise<void>;

/** Handlers for commands that have an entry to themselves. Each advances the applied index. */
const ALONE: Record<AloneKind, ApplyAlone> = {
  ...APPLY_MERGE,
  [CommandKind.CMD_SPLIT]: (region, entry, { command, pending }) => applySplit(region, entry, command, pending),
  [CommandKind.CMD_VERIFY]: (region, entry, { command, pending }) => applyVerify(region, entry, command, pending),
  [CommandKind.CMD_QUARANTINE]: (region, entry, { command, pending }) =>
    applyQuarantine(region, entry, command, pending),
  [CommandKind.CMD_EXPIRE_SESSIONS]: (region, entry, application) => {
    const { step, issuedAt } = application.command;
    region.sessions.expire(region.descriptor, step, region.time.stamp, issuedAt === 0 ? Infinity : issuedAt);
    finish(region, application, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_KEEP_CHANGES]: (region, entry, application) => {
    region.changes.keep(KeepChanges.decode(application.command.value ?? EMPTY_BYTES));
    finish(region, application, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_SWEEP]: async (region, entry, application) => {
    const step = Sweep.decode(application.command.value ?? EMPTY_BYTES);
    const { env, overlay } = region.context;
    const state = region.changes.beginEntry() ?? overlay;
    const { keys, isCutShort } = await findExpired(env, state, step.rows, region.time.stamp);
    if (region.state === "destroyed") {
      abandon([entry], 0, gone(region));
      return;
    }
    const unlocked = unlockedRows(region, keys);
    if (unlocked.length > 0) writeRevision(region, unlocked.map(deletion));
    if (isCutShort || unlocked.length < keys.length) region.expiries.note(region.time.stamp);
    region.expiries.follow(step, entry.index);
    finish(region, application, APPLIED);
    region.advance(entry.index, entry.term);
  },
  [CommandKind.CMD_DELETE_RANGE]: async (region, entry, application) => {
    const { command, user, pending } = application;
    const takeEffect = await deleteRange(region, command, user, (ms) => pending?.sink.onSlowWork?.(ms));
    applyPrepared(region, entry, application, takeEffect);
  },
  [CommandKind.CMD_RAISE]: async (region, entry, application) =>
    applyPrepared(region, entry, application, await prepareRaise(region, application.command)),
};

function applyPrepared(region: Region, entry: CommittedEntry, application: Application, takeEffect: () => void): void {
  if (region.state === "destroyed") {
    abandon([entry], 0, gone(region));
    return;
  }
  takeEffect();
  finish(region, application, APPLIED);
  region.advance(entry.index, entry.term);
}
