/** From accepted commands to raft entries: one entry per region and wave. */
import { RheaError, toLatin1, type TimerHandle } from "@rhea/common";
import { CommandKind, type Command } from "@rhea/proto";
import type { WaveTask, Waves } from "./waves.js";
import type { Epoch } from "../format/descriptor.js";
import { encodeEntry } from "../format/entry.js";
import { strayKey, touchedKeys } from "./commands/command-range.js";
import { checkCommand, isOfKeyspace, levelOf, ruleOf, standsAlone } from "./commands/table.js";
import { epochError, frozenError, keyError, notLeaderError } from "./epoch-errors.js";
import { refusalOfFuture } from "./repeats.js";
import { ProposedEntry, type PendingCommand } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/** Milliseconds that a client is asked to wait when the store cannot take more. */
const BUSY_RETRY_MS = 50;
const DISK_FULL_RETRY_MS = 250;
const LEVEL_RETRY_MS = 250;
/** How often held commands are looked at: a peer that is deposed in the turn of its election is told of neither. */
const HELD_LOOK_MS = 100;
/** Keys in an entry, so that applying it takes a few ms. A longer list has an entry of its own. */
export const ENTRY_KEYS = 1_024;
/**
 * What one user may have in a region's log that is not applied yet, in keys: all other writes wait behind it. Single small writes may go up to twice as
 * much. A KiB counts as a key, and the deletion of a range, which waits for the disk, as many.
 */
const BACKLOG = 16_384;
const RANGE_WEIGHT = BACKLOG / 4;
/** A call of a procedure counts as at least so many keys, in the backlog and in its entry. */
const CALL_KEYS = 16;

/**
 * Commands of one region that wait for the next wave. A split or a membership change may be applied before it: what was checked
 * for one epoch goes into the log under that epoch and no other, so that every replica can judge it.
 */
export class ProposalQueue implements WaveTask {
  readonly #region: RegionView;
  /** Invariant: all of them were checked for {@link ProposalQueue.#checkedFor}. */
  #pending: PendingCommand[] = [];
  #checkedFor: Epoch;
  #keyspaceWaves: Waves | undefined;
  /** By user, since this peer leads. */
  #backlogs: Map<number, number> | undefined;
  #unappliedBytes = 0;
  /** Runs while the commands wait for a new leader to catch up. */
  #held: TimerHandle | undefined;

  constructor(region: RegionView) {
    this.#region = region;
    this.#checkedFor = region.descriptor.epoch;
  }

  /** Of the commands that were taken in since this peer leads, and are not being applied yet. */
  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  get #waves(): Waves {
    return this.#keyspaceWaves ?? this.#region.context.writeWaves;
  }

  /** Takes a command in, or answers at once why not. `epoch`: as the client knows it, undefined for the process's own. */
  submit(pending: PendingCommand, epoch: Epoch | undefined): void {
    const refusal = this.#refusal(pending, epoch);
    if (refusal !== undefined) {
      pending.sink.error(pending.id, refusal);
      return;
    }
    const present = this.#region.descriptor.epoch;
    if (this.#checkedFor !== present) {
      this.runWave();
      this.#dropHeld();
      this.#checkedFor = present;
    }
    const { user = 0 } = pending;
    this.#backlogs ??= new Map();
    this.#backlogs.set(user, (this.#backlogs.get(user) ?? 0) + weigh(pending));
    this.#unappliedBytes += pending.bytes.length;
    if (isOfKeyspace(pending.command)) this.#keyspaceWaves ??= this.#region.context.writeWaves.forKeyspace();
    this.#pending.push(pending);
    if (this.#pending.length === 1) this.#waves.schedule(this);
  }

  /** Proposes what has gathered. */
  runWave(): void {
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
    if (this.#region.isCatchingUp) this.#hold(all);
    else for (const group of intoEntries(all, this.#region.context.limits.entryBytes)) this.#propose(group);
  }

  /** Says that what is held may be ready to go. */
  resume(): void {
    if (this.#held === undefined) return;
    this.#held.cancel();
    this.#held = undefined;
    this.#waves.schedule(this);
  }

  /** A stamp must follow from all stamps before it in the log, and a new leader has not seen them yet. */
  #hold(all: PendingCommand[]): void {
    this.#pending = all;
    if (all.length > 0) this.#held ??= this.#region.context.env.scheduler.setTimer(HELD_LOOK_MS, () => this.resume());
  }

  #dropHeld(): void {
    const all = this.#pending.splice(0);
    this.#forget(all);
    const { regionId } = this.#region;
    const why = `region ${regionId}: its members changed while its new leader caught up; retry`;
    for (const { id, sink } of all) sink.error(id, new RheaError("PROPOSAL_DROPPED", why, { details: { regionId } }));
  }

  /** Answers everything that waits. */
  failAll(error: RheaError): void {
    this.#backlogs = undefined;
    this.#unappliedBytes = 0;
    const all = this.#pending;
    this.#pending = [];
    for (const { id, sink } of all) sink.error(id, error);
  }

  /** Says that an entry is being applied, or never will be here. */
  settle({ pending, wave }: ProposedEntry): void {
    this.#forget(pending);
    wave.endRound();
  }

  #forget(commands: readonly PendingCommand[]): void {
    for (const pending of commands) {
      const { user = 0 } = pending;
      this.#unappliedBytes = Math.max(0, this.#unappliedBytes - pending.bytes.length);
      this.#backlogs?.set(user, Math.max(0, (this.#backlogs.get(user) ?? 0) - weigh(pending)));
    }
  }

  #propose(pending: readonly PendingCommand[]): void {
    const region = this.#region;
    const { featureLevel } = region.context;
    const wave = this.#waves.beginRound(pending.length);
    const context = new ProposedEntry(region.time.now(), this.#checkedFor, featureLevel, pending, wave);
    context.procedures = region.context.procedures.calledBy(pending);
    try {
      const data = encodeEntry({
        stamp: context.stamp,
        ...context.epoch,
        featureLevel,
        commands: pending.map(({ bytes }) => bytes),
        user: pending[0]?.user,
        procedures: context.procedures,
      });
      // A split's child needs its peers on the other stores at once.
      const lazyCommit = !pending.some(({ command }) => standsAlone(command));
      const node = region.requireNode();
      // The stamp is good for this term only.
      node.apply({ data, context, lazyCommit, expectedTerm: node.term });
    } catch (error) {
      this.settle(context);
      const refusal = RheaError.from(error);
      const answer = refusal.code === "NOT_LEADER" ? notLeaderError(region) : refusal;
      for (const { id, sink } of pending) sink.error(id, answer);
    }
  }

  #refusal(pending: PendingCommand, epoch: Epoch | undefined): RheaError | undefined {
    const region = this.#region;
    const { command } = pending;
    try {
      checkCommand(command, pending.bytes.length);
    } catch (error) {
      return RheaError.from(error);
    }
    if (!region.isLeader) return notLeaderError(region);
    if (region.isFrozen && command.kind !== CommandKind.CMD_MERGE_ROLLBACK) return frozenError(region);
    const { featureLevel } = region.context;
    const { grows } = ruleOf(command);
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
    const stray = strayKey(command, region.descriptor);
    if (stray !== undefined) return keyError(region, toLatin1(stray));
    const lack = command.procedure && region.context.procedures.refusal(command.procedure, region.descriptor);
    if (lack) return lack;
    if (region.context.overlay.isFull) return busy(region, "the key-value engine is behind", BUSY_RETRY_MS);
    if (grows && region.context.isShortOfSpace(region.regionId)) {
      return new RheaError(
        "DISK_FULL",
        `region ${region.regionId}: store ${region.context.storeId}, or most of its stores, have too little free space; reads and deletes still work`,
        {
          details: { regionId: region.regionId, retryAfterMs: DISK_FULL_RETRY_MS },
        },
      );
    }
    return this.#refusalOfUser(pending) ?? refusalOfFuture(region, command, pending.user ?? 0);
  }

  #refusalOfUser(pending: PendingCommand): RheaError | undefined {
    const region = this.#region;
    const { user, command } = pending;
    // The store's own commands have no user.
    if (user === undefined) return undefined;
    const backlog = this.#backlogs?.get(user) ?? 0;
    // Other writes cannot use up the part that is left for lock renewals.
    const smallFactor = command.kind === CommandKind.CMD_KEEP_LEASE ? 3 : 2;
    if (backlog >= (weigh(pending) === 1 ? smallFactor : 1) * BACKLOG)
      return busy(region, `writes of this user that count as ${backlog} keys are not applied yet`, 0);
    if (!region.context.rewrites.isUsedUp(user) || !region.sessions.wouldOverdraw(command)) return undefined;
    return busy(region, "this client leaves too many results unacknowledged", BUSY_RETRY_MS);
  }
}

function busy({ regionId, context }: RegionView, why: string, retryAfterMs: number): RheaError {
  const details = { regionId, retryAfterMs };
  return new RheaError("SERVER_BUSY", `region ${regionId} on store ${context.storeId}: ${why}; retry later`, {
    details,
  });
}

function weigh({ command, bytes }: PendingCommand): number {
  return command.kind === CommandKind.CMD_DELETE_RANGE ? RANGE_WEIGHT : Math.max(keysOf(command), bytes.length >> 10);
}

function keysOf({ procedure, entries }: Command): number {
  return Math.max(procedure === null ? 1 : CALL_KEYS, entries.length);
}

/** Divides commands into those that share an entry, each user's in order. Users share none: what an entry may read is bounded. */
function intoEntries(all: readonly PendingCommand[], entryBytes: number): PendingCommand[][] {
  const entries: PendingCommand[][] = [];
  let keys = Infinity;
  let bytes = 0;
  let sender = 0;
  for (const pending of all.toSorted((a, b) => (a.user ?? 0) - (b.user ?? 0))) {
    const ownKeys = standsAlone(pending.command) ? Infinity : keysOf(pending.command);
    const ownSender = isOfKeyspace(pending.command) ? -1 : (pending.user ?? 0);
    if (keys + ownKeys > ENTRY_KEYS || bytes + pending.bytes.length > entryBytes || ownSender !== sender) {
      entries.push([]);
      keys = bytes = 0;
      sender = ownSender;
    }
    entries.at(-1)?.push(pending);
    keys += ownKeys;
    bytes += pending.bytes.length;
  }
  return entries;
}

/** Whether what was checked for epoch `asked` holds in `present`: a split also names the members, by their places. */
export function isCheckedFor(command: Command, asked: Epoch, present: Epoch): boolean {
  return (
    asked.version === present.version && (command.kind !== CommandKind.CMD_SPLIT || asked.confVer === present.confVer)
  );
}
