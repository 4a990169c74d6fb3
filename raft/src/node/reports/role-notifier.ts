/**
 * Turns a peer's role changes into application callbacks: `onLeaderStart`, `onStopFollowing`, `onReplicatorStateChange`
 * and the like.
 *
 * Callbacks are only queued here, so that application code never runs inside the core. The end of a role is always
 * queued before the start of the next, also when the same peer leads again in a later term.
 */
import type { BasicStatus, PeerId } from "../../core/types.js";
import type { PeerInfo, RaftHostOptions, ReplicatorChange } from "../api.js";
import type { PeerActivity } from "../messages/peer-activity.js";
import type { MemberList } from "../members/membership.js";
import type { CallbackQueue } from "./callback-queue.js";
import { ReplicatorTracker } from "./replicator-tracker.js";
import { RoleTracker, type RoleChange } from "./role-tracker.js";

export interface ReportedGroup {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly isLeader: boolean;
  readonly members: MemberList;
  readonly host: {
    readonly options: Pick<RaftHostOptions, "onReplicatorStateChange">;
    readonly limits: { readonly electionTicks: number; readonly tickMs: number };
    readonly nowMs: number;
  };
  /** Schedules a Ready cycle without unquiescing the group. */
  scheduleMaintenance(): void;
}

export class RoleNotifier {
  readonly #group: ReportedGroup;
  readonly #callbacks: CallbackQueue;
  readonly #activity: PeerActivity;
  readonly #role = new RoleTracker();
  readonly #replicators: ReplicatorTracker | undefined;

  constructor(group: ReportedGroup, callbacks: CallbackQueue, activity: PeerActivity) {
    this.#group = group;
    this.#callbacks = callbacks;
    this.#activity = activity;
    const { options } = group.host;
    const emit = (change: ReplicatorChange): void => {
      callbacks.add(() => options.onReplicatorStateChange?.(change));
      group.scheduleMaintenance();
    };
    this.#replicators = options.onReplicatorStateChange && new ReplicatorTracker(group.groupId, emit);
  }

  /** Whether this peer was the leader at the last update. */
  get isLeader(): boolean {
    return this.#role.isLeader;
  }

  /** Queues the callbacks for a change of term, leader or role. Undefined if nothing changed. */
  update(status: BasicStatus): RoleChange | undefined {
    const change = this.#role.update(status);
    if (change === undefined) return undefined;
    const { term, lead } = status;
    const { stopped, started, left, joined, hasNewLeader } = change;
    if (stopped !== undefined) this.#callbacks.add((machine) => machine.onLeaderStop?.(stopped));
    if (left !== undefined) {
      this.#callbacks.add((machine) => machine.onStopFollowing?.(left.leader, left.term, left.reason));
    }
    if (started) this.#callbacks.add((machine) => machine.onLeaderStart?.(term));
    if (joined !== undefined) this.#callbacks.add((machine) => machine.onStartFollowing?.(joined.leader, joined.term));
    if (hasNewLeader) this.#callbacks.add((machine) => machine.onLeaderChange?.(lead, term));
    if (stopped !== undefined || started) this.updateReplicators();
    return change;
  }

  /** Queues the callbacks for changes in the followers' replication states. */
  updateReplicators(): void {
    const { peerId: self, isLeader, members, host } = this.#group;
    const { electionTicks, tickMs } = host.limits;
    this.#replicators?.update({
      isLeader,
      others: members.all.filter(({ peerId }: PeerInfo) => peerId !== self),
      nowMs: host.nowMs,
      silenceMs: electionTicks * tickMs,
      lastContactMs: (peerId) => this.#activity.lastContactMs(peerId),
    });
  }

  /** A message or snapshot to a peer was lost. */
  onLost(peerId: PeerId): void {
    this.#replicators?.onError(peerId, this.#group.host.nowMs);
  }

  /** Queues the final callback of a peer that is stopping. */
  end(why: string): void {
    const { isLeader, followed } = this.#role;
    if (isLeader) this.#callbacks.add((machine) => machine.onLeaderStop?.(why));
    else if (followed !== undefined) {
      this.#callbacks.add((machine) => machine.onStopFollowing?.(followed.leader, followed.term, why));
    }
    this.updateReplicators();
  }
}
