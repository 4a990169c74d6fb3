/**
 * Feeds one group's committed entries to its state machine in log order: batches of user entries, membership changes
 * and installed snapshots. A state machine that returns a promise blocks only its own group. `ReadyHandler` queues the
 * work and runs it.
 *
 * Invariants: entries are applied once each and without gaps, except for those that a snapshot covers. At most one
 * batch or snapshot is in progress, and `applied` advances only when it has succeeded. After a failure nothing more is
 * applied, because skipping an entry would make this replica diverge.
 */
import { EMPTY_BYTES, InvariantError, RheaError } from "@rhea/common";
import { unpooledCopy } from "../application-bytes.js";
import { nextConfState } from "../core/index.js";
import type { ConfChangeV2, ConfState, Entry, Message } from "../core/types.js";
import type { SavedSnapshot, SnapshotFiles, SnapshotPosition } from "../snapshot/api.js";
import type { CommittedEntry, PeerInfo, StateMachine, Task } from "./api.js";
import { decodeChangeContext } from "./members/change-context.js";
import { changeOfEntry, NO_CHANGE, type MemberList } from "./members/membership.js";
import { confStateOf } from "./members/reset-peers.js";

/** A snapshot whose install record is durable. */
export interface InstalledSnapshot {
  /** Name of its staging directory, as the install record has it. */
  readonly staging: string;
  readonly files: SnapshotFiles;
  readonly saved: SavedSnapshot;
}

/** A snapshot that replaces the state machine's state. */
export interface SnapshotToLoad {
  readonly saved: SavedSnapshot;
  /** Makes the files available for reading. */
  prepare(): Promise<SnapshotFiles>;
  /** The state machine has replaced its state. */
  onLoaded(): void;
}

/** A task that runs between two batches, such as capturing a snapshot. */
export interface ApplyBarrier {
  /** Returns the promise of `onSnapshotSave`, if it has called that. */
  begin(position: SnapshotPosition): Promise<unknown> | undefined;
  /** Called instead when applying has ended permanently. */
  cancel(): void;
}

/** What applying needs of its group. */
export interface ApplyTarget {
  readonly groupId: number;
  readonly stateMachine: StateMachine;
  readonly members: MemberList;
  /** Whether the state machine gets the log's own buffers. */
  readonly sharesBuffers: boolean;
  /** The task of an entry that was proposed here. */
  takeTask(entry: Entry): Task | undefined;
  /** Tells the proposer of an entry that it is committed, before it is applied. */
  notifyCommitted(task: Task, index: number, term: number): void;
  /** Puts a change into effect in the core. */
  applyConfChange(change: ConfChangeV2): ConfState;
  /** Puts a whole configuration into effect in the core. */
  resetMembership(confState: ConfState): ConfState;
  /** Whether the core has the configuration of a snapshot above this index already, which waits to be loaded here. */
  isCoveredBySnapshot(index: number): boolean;
  /** Called after a membership change's entry was applied. */
  onChangeApplied(entry: Entry, wasAccepted: boolean): void;
  /** Called with the members that left the configuration, which may include this peer. */
  onLeft(members: readonly PeerInfo[]): void;
  /** The current monotonic time, not the host's cached one. */
  clockMs(): number;
  /** The term of an entry; 0 if the log does not have it. */
  termOf(index: number): number;
  /** Delivers the core's `storageApplyResp` messages. */
  respond(responses: readonly Message[]): void;
  /** Schedules another Ready cycle: there is more to apply. */
  wake(): void;
  fail(error: RheaError): void;
}

/** Statistics of applying, since the start. */
export interface ApplyStats {
  /** Calls of `onApply`, the entries in them, their bytes and the ms until they were over. */
  readonly batches: number;
  readonly entries: number;
  readonly bytes: number;
  readonly ms: number;
  /** Snapshots loaded. */
  readonly loaded: number;
}

type Item =
  | { readonly kind: "entries"; readonly entries: readonly Entry[]; readonly responses: readonly Message[] }
  | { readonly kind: "snapshot"; readonly snapshot: SnapshotToLoad }
  | { readonly kind: "barrier"; readonly barrier: ApplyBarrier };

export class Applier {
  /** The highest index the state machine has. */
  applied: number;
  /** The term of that entry. Cached, because installing a snapshot removes the entry from the log. */
  #appliedTerm: number;
  /** Bytes of entries applied since the start. */
  appliedBytes = 0;
  #entries = 0;
  #batches = 0;
  #applyMs = 0;
  #loaded = 0;
  /** The state machine's call in progress. */
  #pending: Promise<void> | undefined;
  confState: ConfState;
  readonly #target: ApplyTarget;
  #queue: Item[] = [];
  #position = 0;
  #state: "free" | "busy" | "stopped" = "free";

  constructor(target: ApplyTarget, applied: number, confState: ConfState) {
    this.#target = target;
    this.applied = applied;
    this.#appliedTerm = target.termOf(applied);
    this.confState = confState;
  }

  get hasWork(): boolean {
    return this.#queue.length > 0 && this.#state === "free";
  }

  /** Whether the queue is empty and no call of the state machine is in progress. */
  get isIdle(): boolean {
    return this.#queue.length === 0 && this.#state === "free";
  }

  get stats(): ApplyStats {
    const { appliedBytes: bytes } = this;
    return { batches: this.#batches, entries: this.#entries, bytes, ms: this.#applyMs, loaded: this.#loaded };
  }

  /** The call of the state machine that is not over yet, if there is one. Never rejects. */
  get pending(): Promise<void> | undefined {
    return this.#pending;
  }

  /** Whether a snapshot waits to be loaded or is being loaded. */
  get isLoading(): boolean {
    return this.#queue.some((item) => item.kind === "snapshot");
  }

  addEntries(entries: readonly Entry[], responses: readonly Message[]): void {
    this.#queue.push({ kind: "entries", entries, responses });
  }

  addSnapshot(snapshot: SnapshotToLoad): void {
    this.#queue.push({ kind: "snapshot", snapshot });
  }

  /** Runs something when what is queued now has been applied: at once if that is nothing. */
  addBarrier(barrier: ApplyBarrier): void {
    if (this.#state === "stopped") barrier.cancel();
    else if (this.isIdle) this.#begin(barrier);
    else this.#queue.push({ kind: "barrier", barrier });
  }

  /** Never applies anything again. */
  stop(): void {
    this.#state = "stopped";
    const queue = this.#queue;
    this.#queue = [];
    for (const item of queue) if (item.kind === "barrier") item.barrier.cancel();
  }

  /** Applies until nothing is left or the state machine asks to wait. */
  run(): void {
    while (this.#state === "free") {
      const item = this.#queue[0];
      if (item === undefined) return;
      if (item.kind === "snapshot") {
        this.#load(item.snapshot);
        return;
      }
      if (item.kind === "barrier") {
        this.#queue.shift();
        this.#begin(item.barrier);
        continue;
      }
      const entry = item.entries[this.#position];
      if (entry === undefined) {
        this.#queue.shift();
        this.#position = 0;
        this.#target.respond(item.responses);
      } else if (entry.type === "normal") {
        this.#applyRun(item.entries);
      } else {
        this.#position++;
        this.#applyChange(entry);
      }
    }
  }

  /** An entry that is applied during a save could end up in the snapshot, and be applied again after loading it. */
  #begin(barrier: ApplyBarrier): void {
    const saving = barrier.begin(this.positionNow());
    const { stateMachine } = this.#target;
    if (saving === undefined || stateMachine.appliesDuringSave === true || stateMachine.durableIndex !== undefined)
      return;
    // A failed save is reported by its caller, and does not stop the peer.
    const ended = saving.then(
      () => undefined,
      () => undefined,
    );
    this.#waitFor(ended, "saving a snapshot", () => undefined);
  }

  /** Applies the user entries from the present position to the next membership change. */
  #applyRun(entries: readonly Entry[]): void {
    const batch: CommittedEntry[] = [];
    while (this.#position < entries.length) {
      const entry = entries[this.#position] as Entry;
      if (entry.type !== "normal") break;
      const { index, term } = entry;
      const data = this.#target.sharesBuffers ? entry.data : unpooledCopy(entry.data);
      this.appliedBytes += data.length;
      const task = this.#target.takeTask(entry);
      if (task?.onCommitted !== undefined) this.#target.notifyCommitted(task, index, term);
      batch.push({ index, term, data, context: task?.context });
      this.#position++;
    }
    this.#applyBatch(batch);
  }

  #applyBatch(batch: readonly CommittedEntry[]): void {
    const { index: last, term } = batch.at(-1) ?? { index: this.applied, term: this.#appliedTerm };
    const first = batch[0]?.index ?? last;
    const { groupId, stateMachine } = this.#target;
    this.#requireNext(first);
    const what = `group ${groupId}: applying entries ${first} to ${last}`;
    const startMs = this.#target.clockMs();
    const count = (): void => {
      this.applied = last;
      this.#appliedTerm = term;
      this.#batches++;
      this.#entries += batch.length;
      this.#applyMs += this.#target.clockMs() - startMs;
    };
    let pending: void | Promise<void>;
    try {
      pending = stateMachine.onApply(batch);
    } catch (error) {
      this.#fail(what, error);
      return;
    }
    if (pending === undefined) count();
    else this.#waitFor(pending, what, count);
  }

  #requireNext(index: number): void {
    if (index !== this.applied + 1)
      throw new InvariantError(`group ${this.#target.groupId}: entry ${index} follows ${this.applied} when applying`);
  }

  #applyChange(entry: Entry): void {
    const { groupId, stateMachine, members } = this.#target;
    const what = `group ${groupId}: applying the membership change at ${entry.index}`;
    if (this.confState.voters.length === 0) {
      const why =
        "its members are unknown here: create a group's first peers with a start index, so that others get a snapshot";
      this.#fail(what, new RheaError("INTERNAL", why));
      return;
    }
    this.#requireNext(entry.index);
    this.#target.takeTask(entry);
    try {
      const change = changeOfEntry(entry);
      const { peers: named, isReset } = decodeChangeContext(change.context);
      if (!isReset && !this.#fits(change)) {
        // Every replica rejects it, because all check it against the same membership. The state machine only advances
        // its index.
        this.#target.onChangeApplied(entry, false);
        this.#applyBatch([{ index: entry.index, term: entry.term, data: EMPTY_BYTES, context: undefined }]);
        return;
      }
      const isAgreed = stateMachine.onConfChange?.(members.describe(entry, change)) ?? true;
      const isAccepted = isAgreed || isReset;
      this.confState = this.#switchTo(entry.index, isAccepted ? change : NO_CHANGE, isReset ? named : undefined);
      const left = this.#updateMembers(isAccepted ? named : []);
      this.applied = entry.index;
      this.#appliedTerm = entry.term;
      if (isAccepted) stateMachine.onConfigurationCommitted?.(this.confState, members.all, entry.index);
      this.#target.onChangeApplied(entry, isAccepted);
      if (left.length > 0) this.#target.onLeft(left);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#fail(what, error);
    }
  }

  /** Takes a change, or a reset to these members, into effect and returns the configuration after it. */
  #switchTo(index: number, change: ConfChangeV2, resetTo: readonly PeerInfo[] | undefined): ConfState {
    const reset = resetTo === undefined ? undefined : confStateOf(resetTo);
    // The core already has a later snapshot's membership. Applying this older change to it would give a membership that
    // never existed.
    if (this.#target.isCoveredBySnapshot(index)) return reset ?? nextConfState(this.confState, change);
    return reset === undefined ? this.#target.applyConfChange(change) : this.#target.resetMembership(reset);
  }

  /** Updates the member list from the configuration, and returns the members that were removed. */
  #updateMembers(named: readonly PeerInfo[]): readonly PeerInfo[] {
    const { members } = this.#target;
    const before = members.all;
    members.update(this.confState, named);
    return before.filter(({ peerId }) => members.get(peerId) === undefined);
  }

  #fits(change: ConfChangeV2): boolean {
    try {
      nextConfState(this.confState, change);
      return true;
    } catch (error) {
      if (error instanceof RheaError && error.code === "OPERATION_REFUSED") return false;
      throw error;
    }
  }

  /** The state machine's current log position and membership. */
  positionNow(): SnapshotPosition {
    return { index: this.applied, term: this.#appliedTerm, confState: this.confState, peers: this.#target.members.all };
  }

  #load(snapshot: SnapshotToLoad): void {
    const { groupId, stateMachine, members } = this.#target;
    const { index, term, confState, peers } = snapshot.saved;
    const what = `group ${groupId}: loading the snapshot at ${index}`;
    if (stateMachine.onSnapshotLoad === undefined) {
      this.#fail(what, new InvariantError("the state machine takes no snapshots"));
      return;
    }
    const load = async (): Promise<void> => {
      const files = await snapshot.prepare();
      if (this.#state === "busy") await stateMachine.onSnapshotLoad?.(files, snapshot.saved);
    };
    this.#waitFor(load(), what, () => {
      this.#queue.shift();
      this.confState = confState;
      const left = this.#updateMembers(peers);
      this.applied = index;
      this.#appliedTerm = term;
      this.#loaded++;
      snapshot.onLoaded();
      stateMachine.onConfigurationCommitted?.(confState, members.all, index);
      if (left.length > 0) this.#target.onLeft(left);
    });
  }

  #waitFor(pending: Promise<void>, what: string, then: () => void): void {
    this.#state = "busy";
    this.#pending = pending.then(
      () => {
        this.#pending = undefined;
        if (this.#state !== "busy") return;
        this.#state = "free";
        try {
          then();
        } catch (error) {
          this.#fail(what, error);
          return;
        }
        this.#target.wake();
      },
      (error: unknown) => {
        this.#pending = undefined;
        if (this.#state === "busy") this.#fail(what, error);
      },
    );
  }

  #fail(what: string, thrown: unknown): void {
    this.stop();
    const cause = RheaError.from(thrown);
    const advice = "the peer is stopped: fix the cause and restart, or remove the peer and add a new one";
    this.#target.fail(new RheaError(cause.code, `${what} failed: ${cause.message}; ${advice}`, { cause: thrown }));
  }
}
