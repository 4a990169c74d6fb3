/** Validates a region's write commands, applies backpressure, and batches them into raft proposals. */
import { RheaError, toLatin1, type TimerHandle, type KeyRange } from "@rhea/common";
import { CommandKind, TxnStepKind, callsIn, isPackOfPuts, type Command, type TxnStep } from "@rhea/proto";
import type { BatchTask, Batcher } from "./batcher.js";
import type { Epoch } from "../format/descriptor.js";
import { encodeEntry } from "../format/entry.js";
import { keyOutOfRange, touchedKeys } from "./commands/command-range.js";
import { isRenewal, isSmallRenewal } from "./commands/renew.js";
import { checkCommand, isKeyspaceCommand, levelOf, needsOwnEntry, needsSpace, passesFence } from "./commands/table.js";
import { epochError, fencedError, frozenError, keyError, notLeaderError } from "./epoch-errors.js";
import { checkIssuedAt, responseIfApplied } from "./duplicates.js";
import { refusalOverQuota } from "./over-quota.js";
import { isMalformed, unpackPuts } from "./packs.js";
import { prefetchForApply } from "./prefetch.js";
import { ProposedEntry, respondWith, type PendingCommand } from "./reply-sink.js";
import type { RegionView } from "./view.js";
import { commandAccess } from "./transactions/conflicts.js";
import { checksRanges, expectedKeys } from "./transactions/range-checks.js";

/** Milliseconds that a client is asked to wait when the store cannot take more. */
const BUSY_RETRY_MS = 50;
const DISK_FULL_RETRY_MS = 250;
const LEVEL_RETRY_MS = 250;
/** Poll interval for held commands. A peer that is elected and deposed within one Ready cycle gets neither callback. */
const HELD_POLL_MS = 100;
/** Keys in an entry, so that applying it takes a few ms. A longer list has an entry of its own. */
export const ENTRY_KEYS = 1_024;
/**
 * Limit on one user's unapplied writes in a region, in keys, because all other writes queue behind them. Single small
 * writes may use twice as much. One KiB counts as a key, and a range deletion as RANGE_WEIGHT keys.
 */
const BACKLOG = 16_384;
const RANGE_WEIGHT = BACKLOG / 4;
/** A call of a procedure counts as at least this many keys, in the backlog and in its entry. */
const CALL_KEYS = 16;
/** How long the cleanup after a transaction waits to share the entry of the region's next command. */
const LINGER_MS = { resolve: 3, forget: 20 } as const;

/**
 * One region's commands that wait for the next batch. A split or membership change may be applied meanwhile, so a
 * command is logged with the epoch that it was validated for, and every replica rechecks that epoch at apply.
 */
export class ProposalQueue implements BatchTask {
  readonly #region: RegionView;
  /** Invariant: all of them were checked for {@link ProposalQueue.#checkedFor}. */
  #pending: PendingCommand[] = [];
  #checkedFor: Epoch;
  readonly #inFlight = new Set<ProposedEntry>();
  #applying: ProposedEntry | undefined;
  #keyspaceBatcher: Batcher | undefined;
  /** The weight of each user's unapplied writes, counted since this peer became leader. */
  #backlogs: Map<number, number> | undefined;
  #unappliedBytes = 0;
  /** Runs while the commands wait for a new leader to catch up. */
  #held: TimerHandle | undefined;
  #wereHeld = false;
  /** Runs while the only queued command is a cleanup step, and no batch is scheduled for it. */
  #linger: TimerHandle | undefined;

  constructor(region: RegionView) {
    this.#region = region;
    this.#checkedFor = region.descriptor.epoch;
  }

  /** Bytes of the commands accepted in this term that have not reached apply. */
  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  /** The commands accepted in this term that have not taken effect. */
  unapplied(): PendingCommand[] {
    return [...this.#inFlight].flatMap(({ pending }) => pending).concat(this.#pending, this.#applying?.pending ?? []);
  }

  /** Call it when an entry has been applied. A large one takes several event-loop iterations. */
  onApplied(): void {
    this.#applying = undefined;
    this.#region.intentWaits.onSettled();
  }

  get #batcher(): Batcher {
    return this.#keyspaceBatcher ?? this.#region.context.writeBatcher;
  }

  /**
   * Queues a command, or rejects it through its sink. `epoch` is the client's, or undefined for an internal command.
   */
  submit(pending: PendingCommand, epoch: Epoch | undefined): void {
    const response = this.earlyResponse(pending, epoch);
    const refusal = response instanceof RheaError ? response : undefined;
    if (isPackOfPuts(pending.command) && (refusal ? !isMalformed(refusal) : this.#region.intentWaits.mayBlockWrites)) {
      for (const put of unpackPuts(pending)) this.submit(put, epoch);
      return;
    }
    if (response !== undefined) {
      respondWith(pending, response);
      return;
    }
    if (this.#region.intentWaits.mayBlockWrites && this.#waitsForIntents(pending)) return;
    const present = this.#region.descriptor.epoch;
    if (this.#checkedFor !== present) {
      this.runBatch();
      this.#dropHeld();
      this.#checkedFor = present;
    }
    const { user = 0 } = pending;
    this.#backlogs ??= new Map();
    this.#backlogs.set(user, (this.#backlogs.get(user) ?? 0) + weightOf(pending));
    this.#unappliedBytes += pending.bytes.length;
    if (isKeyspaceCommand(pending.command)) this.#keyspaceBatcher ??= this.#region.context.writeBatcher.forKeyspace();
    this.#pending.push(pending);
    const { intentWaits, context } = this.#region;
    const { txn } = pending.command;
    if (txn !== null) intentWaits.onStepProposed(pending.command);
    const lingerMs = txn !== null && intentWaits.isEmpty ? lingerMsOf(txn) : 0;
    if (this.#pending.length > 1 || this.#linger !== undefined) this.stopLingering();
    else if (lingerMs > 0) this.#linger = context.env.scheduler.setTimer(lingerMs, () => this.stopLingering());
    else this.#batcher.schedule(this);
  }

  /** Proposes a lingering cleanup step now, because a request may depend on it. */
  stopLingering(): void {
    if (this.#linger === undefined) return;
    this.#linger.cancel();
    this.#linger = undefined;
    this.#batcher.schedule(this);
  }

  /** Proposes the queued commands. */
  runBatch(): void {
    const all = this.#pending;
    this.#pending = [];
    if (this.#checkedFor.version !== this.#region.descriptor.epoch.version) {
      this.#forget(all);
      // Every replica would refuse them at apply: their callers need not wait for that.
      for (const { id, sink, command } of all) {
        sink.error(id, epochError(this.#region, this.#checkedFor, touchedKeys(command)));
      }
      return;
    }
    if (this.#region.isCatchingUp) {
      this.#hold(all);
      return;
    }
    const allowed = this.#wereHeld ? all.filter((pending) => this.#passesPolicies(pending)) : all;
    this.#wereHeld = false;
    for (const group of intoEntries(allowed, this.#region.context.limits.entryBytes)) this.#propose(group);
  }

  /** A held command was checked before the leader had applied all policies. One that fails now is submitted again. */
  #passesPolicies(pending: PendingCommand): boolean {
    if (refusalByPolicy(this.#region, pending) === undefined) return true;
    this.#forget([pending]);
    this.submit(pending, this.#checkedFor);
    return false;
  }

  /** Retries the commands that were held while the new leader caught up. */
  resume(): void {
    if (this.#held === undefined) return;
    this.#held.cancel();
    this.#held = undefined;
    this.#batcher.schedule(this);
  }

  /** Holds commands until a new leader has applied the earlier entries, on whose timestamps its own depend. */
  #hold(all: PendingCommand[]): void {
    this.#pending = all;
    this.#wereHeld = true;
    if (all.length > 0) this.#held ??= this.#region.context.env.scheduler.setTimer(HELD_POLL_MS, () => this.resume());
  }

  #dropHeld(): void {
    const all = this.#pending.splice(0);
    this.#forget(all);
    const { regionId } = this.#region;
    const why = `region ${regionId}: its members changed while its new leader caught up; retry`;
    for (const { id, sink } of all) sink.error(id, new RheaError("PROPOSAL_DROPPED", why, { details: { regionId } }));
  }

  /** Fails all queued commands. */
  failAll(error: RheaError): void {
    this.#backlogs = undefined;
    this.#inFlight.clear();
    this.#linger?.cancel();
    this.#linger = undefined;
    this.#region.intentWaits.forgetProposals();
    this.#unappliedBytes = 0;
    const all = this.#pending;
    this.#pending = [];
    for (const { id, sink } of all) sink.error(id, error);
  }

  /** Releases an entry's backlog when it is applied or dropped. */
  settle(entry: ProposedEntry, isApplying = false): void {
    if (isApplying) this.#applying = entry;
    const nowMs = this.#region.context.env.clock.monotonicMs();
    for (const { phases, preparingSinceMs = entry.proposedMs } of entry.pending) {
      if (phases === undefined) continue;
      phases.commitMs = nowMs - preparingSinceMs;
      phases.applyingSinceMs = isApplying ? nowMs : Infinity;
    }
    this.#inFlight.delete(entry);
    this.#forget(entry.pending);
    entry.batch.endRound();
  }

  #forget(commands: readonly PendingCommand[]): void {
    this.#region.intentWaits.onSettled(commands);
    for (const pending of commands) {
      const { user = 0 } = pending;
      this.#unappliedBytes = Math.max(0, this.#unappliedBytes - pending.bytes.length);
      this.#backlogs?.set(user, Math.max(0, (this.#backlogs.get(user) ?? 0) - weightOf(pending)));
    }
  }

  #propose(pending: readonly PendingCommand[]): void {
    const region = this.#region;
    const { featureLevel } = region.context;
    const batch = this.#batcher.beginRound(pending.reduce((sum, { command }) => sum + callsIn(command), 0));
    const context = new ProposedEntry(region.time.now(), this.#checkedFor, featureLevel, pending, batch);
    context.proposedMs = region.context.env.clock.monotonicMs();
    this.#inFlight.add(context);
    context.procedures = region.context.procedures.calledBy(pending);
    const author = pending.values().map(authorOf).find(Boolean) ?? "";
    context.origin = { author, timeMs: Math.floor(region.context.env.clock.wallMs()) };
    try {
      const data = encodeEntry({
        timestamp: context.timestamp,
        ...context.epoch,
        featureLevel,
        commands: pending.map(({ bytes }) => bytes),
        user: pending[0]?.user,
        procedures: context.procedures,
        origin: context.origin,
      });
      // A split's child needs its peers on the other stores at once.
      // Follower reads may be waiting for a resolve.
      const lazyCommit = !pending.some(
        ({ command }) => needsOwnEntry(command) || command.txn?.kind === TxnStepKind.TXN_RESOLVE,
      );
      const node = region.requireNode();
      // The timestamp is good for this term only.
      node.apply({ data, context, lazyCommit, expectedTerm: node.term });
    } catch (error) {
      this.settle(context);
      const refusal = RheaError.from(error);
      const response = refusal.code === "NOT_LEADER" ? notLeaderError(region) : refusal;
      for (const { id, sink } of pending) sink.error(id, response);
      return;
    }
    // The disk is read during the raft round, so that apply seldom holds up the region.
    void prefetchForApply(
      region,
      pending.map(({ command }) => command),
    );
  }

  /**
   * If an intent or a read lock blocks the command, queues it to be submitted again under the current epoch, and
   * returns true.
   */
  #waitsForIntents(pending: PendingCommand): boolean {
    const { intentWaits, descriptor } = this.#region;
    return intentWaits.holds(pending, commandAccess(pending.command), () => this.submit(pending, descriptor.epoch));
  }

  /** Queues a command that met an intent at apply, to be submitted again. */
  requeue(pending: PendingCommand): void {
    const { intentWaits, descriptor } = this.#region;
    intentWaits.enqueue(pending, commandAccess(pending.command), () => this.submit(pending, descriptor.epoch));
  }

  /**
   * Undefined if the command can be proposed now. Otherwise why not, or its result if it is the repeat of an applied
   * command, to which a refusal would say "not applied". `range`: where its keys must lie.
   */
  earlyResponse(
    pending: PendingCommand,
    epoch: Epoch | undefined,
    range: KeyRange = this.#region.descriptor,
  ): Uint8Array | RheaError | undefined {
    const misdirected = this.#refusalOfRequest(pending, epoch, range);
    if (misdirected !== undefined) return misdirected;
    const refusal = this.#refusalOfNewWrite(pending);
    return refusal && (responseIfApplied(this.#region, pending.command, pending.user ?? 0) ?? refusal);
  }

  /** Why the command is malformed, or not for this replica. */
  #refusalOfRequest(pending: PendingCommand, epoch: Epoch | undefined, range: KeyRange): RheaError | undefined {
    const region = this.#region;
    const { command } = pending;
    try {
      checkCommand(command, pending.bytes.length);
    } catch (error) {
      return RheaError.from(error);
    }
    if (!region.isLeader) return notLeaderError(region);
    if (region.isFrozen && command.kind !== CommandKind.CMD_MERGE_ROLLBACK) return frozenError(region);
    if (region.isFenced && !passesFence(command)) return fencedError();
    const { featureLevel } = region.context;
    const level = levelOf(command);
    if (level > featureLevel) {
      const why = `the cluster is at ${featureLevel} until all its stores and PD members run a version that speaks it`;
      return new RheaError("VERSION_UNSUPPORTED", `this requires feature level ${level}: ${why}`, {
        details: { regionId: region.regionId, retryAfterMs: LEVEL_RETRY_MS },
      });
    }
    const present = region.descriptor.epoch;
    if (epoch !== undefined && !isCheckedFor(command, epoch, present)) {
      return epochError(region, epoch, touchedKeys(command));
    }
    const outOfRangeKey = keyOutOfRange(command, range);
    return outOfRangeKey && keyError(region, toLatin1(outOfRangeKey));
  }

  #refusalOfNewWrite(pending: PendingCommand): RheaError | undefined {
    const region = this.#region;
    const { command } = pending;
    const quotaRefusal = pending.quotaError && refusalOverQuota(region, command, pending.quotaError);
    if (quotaRefusal !== undefined) return quotaRefusal;
    const procedureError = command.procedure && region.context.procedures.refusal(command.procedure, region.descriptor);
    if (procedureError) return procedureError;
    const policyError = refusalByPolicy(region, pending);
    if (policyError !== undefined) return policyError;
    if (region.context.overlay.isFull && !passesFullEngine(region, pending))
      return busy(region, "the key-value engine is behind", BUSY_RETRY_MS);
    if (needsSpace(command) && region.context.isShortOfSpace(region.regionId)) {
      return new RheaError(
        "DISK_FULL",
        `region ${region.regionId}: store ${region.context.storeId}, or most of its stores, have too little free space; reads and deletes still work`,
        {
          details: { regionId: region.regionId, retryAfterMs: DISK_FULL_RETRY_MS },
        },
      );
    }
    return this.#refusalOfUser(pending) ?? checkIssuedAt(region, command, pending.user ?? 0);
  }

  #refusalOfUser(pending: PendingCommand): RheaError | undefined {
    const region = this.#region;
    const { user, command } = pending;
    // The store's own commands have no user.
    if (user === undefined) return undefined;
    const backlog = this.#backlogs?.get(user) ?? 0;
    // Other writes cannot use up the part that is left for renewals.
    const smallFactor = isRenewal(command) ? 3 : 2;
    if (backlog >= (weightOf(pending) === 1 ? smallFactor : 1) * BACKLOG)
      return busy(region, `writes of this user that count as ${backlog} keys are not applied yet`, 0);
    if (!region.context.rewrites.isUsedUp(user) || !region.sessions.wouldExceedCredit(command)) return undefined;
    return busy(region, "this client leaves too many results unacknowledged", BUSY_RETRY_MS);
  }
}

function refusalByPolicy(
  { context, policies }: RegionView,
  { command, writer }: PendingCommand,
): RheaError | undefined {
  return writer && context.enforcer.refusal(policies, command, writer, context.featureLevel);
}

/** These renewals only rewrite a small row, and the lease runs out while they are refused. */
function passesFullEngine({ context }: RegionView, { command, isLeaseRenewal }: PendingCommand): boolean {
  return isSmallRenewal(command, context.sample) || isLeaseRenewal === true;
}

function busy({ regionId, context }: RegionView, why: string, retryAfterMs: number): RheaError {
  const details = { regionId, retryAfterMs };
  return new RheaError("SERVER_BUSY", `region ${regionId} on store ${context.storeId}: ${why}; retry later`, {
    details,
  });
}

function lingerMsOf({ kind, urgent }: TxnStep): number {
  if (kind === TxnStepKind.TXN_FORGET) return LINGER_MS.forget;
  return kind === TxnStepKind.TXN_RESOLVE && !urgent ? LINGER_MS.resolve : 0;
}

/** Commands are grouped by user. Prepares go last, or they would lock keys ahead of the users who waited longer. */
function rankOf({ command, user = 0 }: PendingCommand): number {
  return command.txn?.kind === TxnStepKind.TXN_PREPARE ? Number.MAX_SAFE_INTEGER : user;
}

/** The store's own commands need no author, or bring theirs. */
function authorOf({ user, writer }: PendingCommand): string | undefined {
  return user === undefined ? undefined : writer?.name;
}

function weightOf({ command, bytes }: PendingCommand): number {
  return command.kind === CommandKind.CMD_DELETE_RANGE ? RANGE_WEIGHT : Math.max(keysOf(command), bytes.length >> 10);
}

function keysOf(command: Command): number {
  const { procedure, entries } = command;
  if (checksRanges(command)) return entries.length + expectedKeys(entries);
  return Math.max(procedure === null ? 1 : CALL_KEYS, entries.length);
}

/**
 * Groups commands into raft entries, keeping each user's order. Users never share an entry, because the read limit
 * applies per entry, and the entry names their author.
 */
function intoEntries(all: readonly PendingCommand[], entryBytes: number): PendingCommand[][] {
  const entries: PendingCommand[][] = [];
  let keys = Infinity;
  let bytes = 0;
  let sender = 0;
  let author: string | undefined;
  for (const pending of all.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    const ownKeys =
      needsOwnEntry(pending.command) || checksRanges(pending.command) ? Infinity : keysOf(pending.command);
    const ownSender = isKeyspaceCommand(pending.command) ? -1 : (pending.user ?? 0);
    const ownAuthor = authorOf(pending);
    const isOther = ownSender !== sender || (author !== undefined && ownAuthor !== undefined && ownAuthor !== author);
    if (keys + ownKeys > ENTRY_KEYS || bytes + pending.bytes.length > entryBytes || isOther) {
      entries.push([]);
      keys = bytes = 0;
      [sender, author] = [ownSender, undefined];
    }
    author ??= ownAuthor;
    entries.at(-1)?.push(pending);
    keys += ownKeys;
    bytes += pending.bytes.length;
  }
  return entries;
}

/**
 * Whether a command validated for epoch `requested` is valid in `present`. A split lists peers by position, so it also
 * needs the same confVer.
 */
export function isCheckedFor(command: Command, requested: Epoch, present: Epoch): boolean {
  return (
    requested.version === present.version &&
    (command.kind !== CommandKind.CMD_SPLIT || requested.confVer === present.confVer)
  );
}
