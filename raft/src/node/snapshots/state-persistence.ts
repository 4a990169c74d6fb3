/**
 * Hides how a group's applied state is persisted: by the state machine's own storage, or as snapshots (the `snapshots`
 * option). `Group` asks it what to load at startup, how far the log may be truncated, and what to send to a peer that
 * is behind the log.
 */
import { RheaError } from "@rhea/common";
import type { PeerId } from "../../core/types.js";
import type { GroupLog } from "../../log/api.js";
import type { StateMachine } from "../api.js";
import type { Applier, InstalledSnapshot, ApplyBarrier, SnapshotToLoad } from "../apply.js";
import type { GroupHost } from "../group-host.js";
import { NodeSnapshots, type SnapshotStats } from "../saved-snapshots/node-snapshots.js";
import type { ResolvedSnapshotOptions } from "../saved-snapshots/snapshot-options.js";
import { pinForSending, saveForSending, type SnapshotSource } from "./snapshot-source.js";
import type { SnapshotStaging } from "./snapshot-staging.js";
import type { AppliedState } from "../storage-adapter.js";

export interface PersistedGroup {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly stateMachine: StateMachine;
  readonly log: GroupLog;
  readonly host: Pick<GroupHost<never>, "options" | "saveSemaphore" | "snapshotSchedule" | "registry">;
  /** Schedules a Ready cycle without unquiescing the group. */
  scheduleMaintenance(): void;
  /** Truncates the log as far as it may be. */
  considerTruncation(): void;
}

/** What to do first at a start. */
type StartPlan =
  | { readonly kind: "ready" }
  | { readonly kind: "load"; readonly snapshot: SnapshotToLoad }
  /** The initial state and membership are not persisted yet, and must be before the group starts. */
  | { readonly kind: "saveFirst" };

export class StatePersistence {
  readonly #group: PersistedGroup;
  readonly #applier: Applier;
  readonly #snapshots: NodeSnapshots | undefined;

  constructor(group: PersistedGroup, applier: Applier, options: ResolvedSnapshotOptions | undefined) {
    this.#group = group;
    this.#applier = applier;
    this.#snapshots = options === undefined ? undefined : this.#makeSnapshots(options);
  }

  /** Whether the group can start at once. */
  get isReady(): boolean {
    return this.#snapshots === undefined && this.#group.log.pendingInstall === undefined;
  }

  /** Statistics of saved snapshots; undefined without the option. */
  get stats(): SnapshotStats | undefined {
    return this.#snapshots?.stats;
  }

  /**
   * The index up to which the state is durable without the log, and can be sent as a snapshot. Undefined if the log is
   * never truncated.
   */
  get durableIndex(): number | undefined {
    const { stateMachine } = this.#group;
    if (stateMachine.onSnapshotSave === undefined) return undefined;
    const index = this.#snapshots?.oldestIndex ?? stateMachine.durableIndex?.();
    return index === undefined ? undefined : Math.min(index, this.#applier.applied);
  }

  /** What the core has to know beside the log. */
  appliedState(): AppliedState {
    const { applied, confState } = this.#applier;
    const canSave = this.#group.stateMachine.onSnapshotSave !== undefined;
    const newest = this.#snapshots?.newestIndex ?? this.durableIndex ?? applied;
    return { snapshotIndex: canSave ? Math.min(applied, newest) : 0, applied, confState };
  }

  /**
   * Restores the state machine and then calls `begin`, unless the peer has stopped meanwhile. `isNew`: the peer was
   * just created.
   * @throws RheaError CORRUPTION if the state cannot be restored, or the state machine's own error.
   */
  async start(isNew: boolean, begin: () => void): Promise<void> {
    const plan = await this.#planStart(isNew);
    if (plan.kind === "load") {
      const { snapshot } = plan;
      const beginAfter = (): void => {
        snapshot.onLoaded();
        begin();
      };
      const { saved } = snapshot;
      // The process crashed before it logged the end of the install. The state machine already has the snapshot, and
      // perhaps more.
      if (this.#snapshots === undefined && this.#applier.applied >= saved.index) {
        beginAfter();
        return;
      }
      this.#applier.addSnapshot({ saved, prepare: () => snapshot.prepare(), onLoaded: beginAfter });
      this.#group.scheduleMaintenance();
      return;
    }
    if (plan.kind === "saveFirst") await this.#snapshots?.save();
    begin();
  }

  /** The group participates: snapshots are saved when they are due. */
  onStarted(): void {
    if (this.#snapshots !== undefined) this.#group.host.snapshotSchedule.add(this.#snapshots);
  }

  /** Returns the apply task for a snapshot from the leader whose install record is durable. */
  installation(snapshot: InstalledSnapshot): SnapshotToLoad {
    const { groupId, host } = this.#group;
    const { saved, files } = snapshot;
    return {
      saved,
      prepare: () => this.#snapshots?.adopt(snapshot, host.options.disk) ?? Promise.resolve(files),
      onLoaded: () => host.registry.finishInstall(groupId, snapshot),
    };
  }

  /** Saves a snapshot on request. Resolves with the index up to which the log is not needed. */
  async save(): Promise<number> {
    if (this.#snapshots !== undefined) return this.#snapshots.save();
    const index = this.durableIndex;
    if (index === undefined) {
      const why = "it has neither the snapshots option nor a state machine with a durableIndex";
      throw new RheaError("OPERATION_REFUSED", `group ${this.#group.groupId}: no snapshot can be saved: ${why}`);
    }
    this.#group.considerTruncation();
    return index;
  }

  /** Returns the snapshot for a peer that needs entries that were truncated. */
  open(staging: SnapshotStaging, to: PeerId): Promise<SnapshotSource> {
    if (this.#snapshots !== undefined) return pinForSending(this.#snapshots, to);
    const { stateMachine } = this.#group;
    // A state machine with its own storage returns the position that it saved, so it need not wait for a batch to end.
    return saveForSending(staging, stateMachine, (barrier) =>
      stateMachine.durableIndex === undefined
        ? this.#betweenBatches(barrier)
        : barrier.begin(this.#applier.positionNow()),
    );
  }

  #betweenBatches(barrier: ApplyBarrier): void {
    this.#applier.addBarrier(barrier);
    this.#group.scheduleMaintenance();
  }

  /** Saves nothing any more. */
  close(): void {
    if (this.#snapshots === undefined) return;
    this.#group.host.snapshotSchedule.remove(this.#snapshots);
    this.#snapshots.close();
  }

  /** Resolves when nothing is being saved any more. */
  async settle(): Promise<void> {
    await this.#snapshots?.settle();
  }

  /** Removes all stored snapshots: the peer is gone permanently. */
  async discard(): Promise<void> {
    await this.#snapshots?.discardAll();
  }

  /**
   * Finds out how to start: an interrupted install is finished, or the newest snapshot loaded. Changes nothing of the
   * state machine.
   */
  async #planStart(isNew: boolean): Promise<StartPlan> {
    const { groupId, log, host } = this.#group;
    const snapshots = this.#snapshots;
    // A peer that does not know the members learns them from the leader's snapshot.
    const hasMembers = this.#applier.confState.voters.length > 0;
    const opened = await snapshots?.open(log);
    if (opened?.lost !== undefined) throw host.registry.markCorrupt(groupId, opened.lost);
    const { pendingInstall } = log;
    const newest = opened?.newest;
    if (snapshots !== undefined && newest !== undefined) {
      // The log continues from this snapshot, so any pending install had completed before the crash.
      const onLoaded = (): void => {
        if (pendingInstall !== undefined) host.registry.finishInstall(groupId, { staging: pendingInstall.file });
      };
      const prepare = () => Promise.resolve(snapshots.filesOf(newest));
      return { kind: "load", snapshot: { saved: newest.saved, prepare, onLoaded } };
    }
    if (pendingInstall !== undefined) return { kind: "load", snapshot: await this.#readInstall(pendingInstall.file) };
    if (snapshots === undefined || opened === undefined) return { kind: "ready" };
    const { unusable } = opened;
    // A log that was never truncated can rebuild the state, but a damaged snapshot is still an error.
    const isAtBeginning = isNew || log.truncatedIndex <= 1;
    if (isAtBeginning && unusable.length === 0) {
      return { kind: hasMembers && log.truncatedIndex > 0 ? "saveFirst" : "ready" };
    }
    const what = `group ${groupId}: no snapshot in ${snapshots.location} is usable, and the log begins at ${log.truncatedIndex + 1}`;
    const reasons = unusable.length === 0 ? ["none exists"] : unusable;
    const advice = "put the files back, or remove the peer and add a new one";
    throw new RheaError("CORRUPTION", `${what}: ${reasons.join("; ")}; ${advice}`, {
      details: { file: snapshots.location },
    });
  }

  async #readInstall(file: string): Promise<SnapshotToLoad> {
    const { groupId, host } = this.#group;
    try {
      return this.installation(await host.registry.readStaged(file));
    } catch (error) {
      const cause = RheaError.from(error);
      const what = `group ${groupId}: the staged snapshot ${file} is unusable: ${cause.message}`;
      throw new RheaError("CORRUPTION", `${what}; remove the peer and add a new one`, { cause: error });
    }
  }

  #makeSnapshots({ storage, keep, ...policy }: ResolvedSnapshotOptions): NodeSnapshots {
    const { groupId, peerId, stateMachine, host } = this.#group;
    const { clock, logger } = host.options;
    return new NodeSnapshots({
      groupId,
      peerId,
      storage,
      keep,
      policy,
      stateMachine,
      slots: host.saveSemaphore,
      logger,
      nowMs: () => clock.monotonicMs(),
      progress: this.#applier,
      betweenBatches: (barrier) => this.#betweenBatches(barrier),
      onStored: () => this.#group.considerTruncation(),
    });
  }
}
