/**
 * Runs one group's membership changes on its leader, one request at a time. It adds new peers as learners, waits for
 * them to catch up, proposes the change and leaves any joint configuration. If a request fails, the learners that it
 * added are removed.
 */
import { deferred, RheaError, type Deferred } from "@rhea/common";
import { isJoint, type RawNode } from "../../core/index.js";
import type { ConfChangeV2, ConfState, Entry, PeerId } from "../../core/types.js";
import type { ChangeOptions, HostLimits } from "../api.js";
import type { OutgoingSnapshots } from "../snapshots/outgoing-snapshots.js";
import { CatchUp } from "./catch-up.js";
import type { CurrentConfig, DesiredConfig } from "./conf-goals.js";
import { LEAVE_JOINT, planStep, type Goal, type PlanInput } from "./conf-plan.js";
import type { MemberList } from "./membership.js";
import { changeBusy } from "../node-errors.js";

/** What changes need of their group. */
export interface ChangeTarget {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly members: MemberList;
  readonly outgoingSnapshots: OutgoingSnapshots;
  readonly confState: ConfState;
  readonly isLeader: boolean;
  /** The highest index the state machine has. */
  readonly applied: number;
  readonly host: { readonly limits: HostLimits; readonly tick: number };
  /** @throws RheaError the peer's own error, or SHUTTING_DOWN, where it does not run. */
  requireCore(): RawNode;
  /** Monotonic ms since a peer was heard from. */
  silentMs(peerId: PeerId): number;
  /** Schedules a Ready cycle. */
  wake(): void;
}

interface PendingEntry {
  readonly index: number;
  readonly term: number;
}

interface Operation {
  goal: Goal;
  /** The configuration to roll back to. */
  readonly before: Goal;
  readonly done: Deferred;
  readonly catchUp: CatchUp;
  /** The learners that this operation added. */
  readonly added: Set<PeerId>;
  /** Its entry in the log that is not applied yet. */
  pending: PendingEntry | undefined;
  /** Why it is being undone. */
  failure: RheaError | undefined;
  /** The tick at which a rollback is abandoned, or the next leader transfer is due. */
  deadlineTick: number;
  transferAttempts: number;
}

/**
 * Attempts to transfer leadership to a remaining voter. After them the leader leaves the joint configuration and steps
 * down.
 */
const MAX_TRANSFERS = 3;

/** The membership changes of one group. */
export class ConfChanges {
  readonly #target: ChangeTarget;
  readonly #transferLeader: (to: readonly PeerId[]) => void;
  #operation: Operation | undefined;

  /** `transferLeader` starts a best-effort transfer to the best of the given peers. */
  constructor(target: ChangeTarget, transferLeader: (to: readonly PeerId[]) => void) {
    this.#target = target;
    this.#transferLeader = transferLeader;
  }

  get isIdle(): boolean {
    return this.#operation === undefined;
  }

  /**
   * Begins to bring the configuration to what is wanted; undefined if it is there already. The first step is made at
   * once.
   * @throws RheaError CONF_CHANGE_BUSY while another request is in progress, or the members are not known yet.
   */
  start(wanted: (present: CurrentConfig) => DesiredConfig, options: ChangeOptions): Promise<void> | undefined {
    const { groupId, peerId: self, members, confState } = this.#target;
    const raw = this.#leadingCore();
    if (raw === undefined) throw changeBusy(groupId);
    const { withoutCatchUp = false } = options;
    const goal = { ...wanted({ groupId, self, members: members.all }), withoutCatchUp };
    const isBusy = this.#operation !== undefined || isJoint(confState);
    const position = this.#position(raw, undefined);
    if (!isJoint(confState) && planStep({ ...goal, withoutCatchUp: true }, position).kind === "done") return undefined;
    if (isBusy) throw changeBusy(groupId);
    const operation = this.#begin(goal, this.#present("undo"), options);
    try {
      this.#advance(operation, raw);
    } catch (error) {
      this.#operation = undefined;
      throw error;
    }
    return operation.done.promise;
  }

  /** A change's entry was applied. */
  onChangeApplied(entry: Entry, wasAccepted: boolean): void {
    const operation = this.#operation;
    if (operation?.pending?.index !== entry.index) return;
    const { term } = operation.pending;
    operation.pending = undefined;
    if (term !== entry.term) this.#fail(operation, this.#overwritten(operation.goal, entry.index));
    else if (!wasAccepted) {
      const message = `group ${this.#target.groupId}: ${operation.goal.what}: the state machine refused it at index ${entry.index}`;
      this.#fail(operation, new RheaError("OPERATION_REFUSED", message));
    }
  }

  /** Everything up to `applied` is applied: continues with what waited for it. */
  onApplied(applied: number): void {
    const operation = this.#operation;
    if (operation === undefined) {
      this.#finishJoint();
      return;
    }
    const { pending } = operation;
    if (pending !== undefined && pending.index <= applied) {
      // The entry was never applied here: a snapshot that may contain it, or another leader's entry, replaced it.
      operation.pending = undefined;
      if (!this.#isReached(operation)) this.#fail(operation, this.#overwritten(operation.goal, pending.index));
    }
    this.#continue();
  }

  /** This peer began to lead: an earlier leader may have left a joint configuration to be ended. */
  onElected(): void {
    this.#finishJoint();
  }

  /** Called on losing leadership. A change that is already in the log may still be applied; any other fails. */
  onDeposed(error: RheaError): void {
    const operation = this.#operation;
    if (operation === undefined || operation.pending !== undefined || isJoint(this.#target.confState)) return;
    this.#end(operation, operation.failure ?? error);
  }

  onTick(): void {
    this.#continue();
  }

  /** Fails the current request, whose outcome this peer will not learn. */
  drop(error: RheaError): void {
    if (this.#operation !== undefined) this.#end(this.#operation, this.#operation.failure ?? error);
  }

  /**
   * The core, if this peer is the leader. Undefined also while a snapshot is loading, because the member list is then
   * outdated.
   */
  #leadingCore(): RawNode | undefined {
    const core = this.#target.isLeader ? this.#target.requireCore() : undefined;
    return core !== undefined && core.basicStatus().applied <= this.#target.applied ? core : undefined;
  }

  #begin(goal: Goal, before: Goal, options: ChangeOptions): Operation {
    this.#operation = {
      goal,
      before,
      done: deferred(),
      catchUp: new CatchUp(this.#target.host.limits, options),
      added: new Set(),
      pending: undefined,
      failure: undefined,
      deadlineTick: 0,
      transferAttempts: 0,
    };
    return this.#operation;
  }

  #continue(): void {
    const operation = this.#operation;
    if (operation === undefined || operation.pending !== undefined) return;
    const raw = this.#leadingCore();
    if (raw === undefined) {
      // The change may have been finished by the next leader.
      if (this.#isReached(operation)) this.#end(operation, operation.failure);
      return;
    }
    try {
      this.#advance(operation, raw);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      // These are retried: an earlier change is not applied yet, or a leader transfer is in progress.
      if (error.code !== "CONF_CHANGE_BUSY" && error.code !== "PROPOSAL_DROPPED") this.#fail(operation, error);
    }
  }

  #advance(operation: Operation, raw: RawNode): void {
    const { tick, limits } = this.#target.host;
    if (operation.failure !== undefined && tick >= operation.deadlineTick) {
      this.#end(operation, operation.failure);
      return;
    }
    const position = this.#position(raw, operation);
    const step = planStep(operation.goal, position);
    switch (step.kind) {
      case "done":
        this.#end(operation, operation.failure);
        return;
      case "propose":
        this.#propose(operation, raw, step.change);
        if (step.adds !== undefined) operation.added.add(step.adds);
        return;
      case "catchUp": {
        const why = operation.catchUp.whyStalled(step.peers, raw.status(), this.#target, tick);
        if (why === undefined) return;
        const message = `group ${this.#target.groupId}: ${operation.goal.what}: ${why}: no voter was changed`;
        this.#fail(operation, new RheaError("OPERATION_REFUSED", message));
        return;
      }
      case "transferLeader":
        // The core gives a transfer an election timeout; the next attempt comes after it.
        if (tick < operation.deadlineTick) return;
        operation.deadlineTick = tick + limits.electionTicks + 1;
        if (operation.transferAttempts++ < MAX_TRANSFERS) this.#transferLeader(step.to);
        else this.#propose(operation, raw, LEAVE_JOINT);
        return;
      case "wait":
        return;
    }
  }

  #propose(operation: Operation, raw: RawNode, change: ConfChangeV2): void {
    // Check first, because the core would replace the change with an empty entry.
    if (raw.isConfChangePending()) throw changeBusy(this.#target.groupId);
    // The index is never 0, because a leader does not forward proposals.
    const index = raw.proposeConfChange(change);
    operation.pending = { index, term: raw.basicStatus().term };
    this.#target.wake();
  }

  /** Fails a request, after removing the learners that it added. */
  #fail(operation: Operation, error: RheaError): void {
    if (operation.failure !== undefined || operation.added.size === 0 || this.#leadingCore() === undefined) {
      this.#end(operation, operation.failure ?? error);
      return;
    }
    operation.failure = error;
    operation.goal = { ...operation.before, withoutCatchUp: true };
    operation.deadlineTick = this.#target.host.tick + operation.catchUp.timeoutTicks;
    this.#continue();
  }

  #end(operation: Operation, error: RheaError | undefined): void {
    if (this.#operation === operation) this.#operation = undefined;
    if (error === undefined) operation.done.resolve();
    else operation.done.reject(error);
  }

  /** Leaves an explicit joint configuration that an earlier leader entered. */
  #finishJoint(): void {
    const { confState } = this.#target;
    if (this.#operation !== undefined || !isJoint(confState) || confState.autoLeave) return;
    if (this.#leadingCore() === undefined) return;
    const goal = this.#present("finish the change of configuration");
    this.#begin(goal, goal, {});
    this.#continue();
  }

  /** The current configuration, or the incoming half of a joint one. */
  #present(what: string): Goal {
    const { confState, members } = this.#target;
    const learners = [...confState.learners, ...confState.learnersNext];
    const named = (ids: readonly PeerId[]) => members.all.filter(({ peerId }) => ids.includes(peerId));
    return {
      what,
      voters: named(confState.voters),
      learners: named(learners),
      withoutCatchUp: true,
      transfersLeadership: true,
    };
  }

  #isReached({ goal }: Operation): boolean {
    const { confState } = this.#target;
    return !isJoint(confState) && planStep({ ...goal, withoutCatchUp: true }, this.#view(0)).kind === "done";
  }

  #position(raw: RawNode, operation: Operation | undefined): PlanInput {
    const status = raw.status();
    const isCaughtUp = (peerId: PeerId): boolean =>
      operation?.catchUp.isCaughtUp(peerId, status, this.#target.silentMs(peerId)) ?? false;
    return { ...this.#view(status.lastIndex + 1), isCaughtUp };
  }

  #view(nextIndex: number): PlanInput {
    const { peerId: self, confState, members } = this.#target;
    return { self, confState, members: members.all, nextIndex, isCaughtUp: () => false };
  }

  #overwritten({ what }: Goal, index: number): RheaError {
    const message = `group ${this.#target.groupId}: ${what}: its entry at ${index} was overwritten by another leader's: retry it`;
    return new RheaError("STALE_COMMAND", message);
  }
}
