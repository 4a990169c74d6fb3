/**
 * The administration of one group at one peer: changes of members, transfers of leadership, and the forced reset.
 *
 * Changes and transfers need the leader, whereas a reset needs the group to have none. At most one request of each kind
 * is pending. Changes and transfers time out by ticks, so the group must not quiesce unless `isIdle`.
 */
import { RheaError } from "@rhea/common";
import { FIRST_RESET_TERM, type RawNode } from "../../core/index.js";
import type { Entry, Message, PeerId } from "../../core/types.js";
import type { ChangeOptions, HostLimits, NodeStatus, PeerInfo, RaftHostOptions } from "../api.js";
import { ConfChanges, type ChangeTarget } from "./conf-changes.js";
import type { CurrentConfig, DesiredConfig } from "./conf-goals.js";
import { GroupReset, type ResetTarget } from "./group-reset.js";
import { pickSuccessor } from "../elections/leader-transfer.js";
import { noSuccessor, notLeader, takesNoLeadership } from "../node-errors.js";
import { divergedError, checkAfterReset } from "./reset-peers.js";
import { Transfers } from "./transfers.js";

export interface AdminGroup extends ChangeTarget, ResetTarget {
  readonly host: {
    readonly options: RaftHostOptions;
    readonly limits: HostLimits;
    readonly tick: number;
    readonly conditions: {
      mayTransferTo(storeId: number): boolean;
      isLoading(storeId: number, groupId: number): boolean;
    };
  };
  readonly core: RawNode | undefined;
  storeOf(peerId: PeerId): number;
  status(): NodeStatus;
}

/** Runs administrative requests and tracks their outcomes. `NodeHandle` calls it, and the group feeds it events. */
export class GroupAdmin {
  readonly #group: AdminGroup;
  readonly #changes: ConfChanges;
  readonly #transfers: Transfers;
  readonly #reset: GroupReset;

  constructor(group: AdminGroup) {
    this.#group = group;
    this.#changes = new ConfChanges(group, (to) => {
      const successor = this.#successor((id) => to.includes(id));
      if (successor !== undefined) group.requireCore().transferLeader(successor);
      group.wake();
    });
    this.#transfers = new Transfers(group.groupId);
    this.#reset = new GroupReset(group);
  }

  /** Whether nothing is in progress. */
  get isIdle(): boolean {
    return this.#changes.isIdle && this.#transfers.isIdle && this.#reset.awaitedIndex === 0;
  }

  /** Changes the members to what `wanted` makes of the present ones; resolves when they are that. */
  async change(wanted: (present: CurrentConfig) => DesiredConfig, options: ChangeOptions = {}): Promise<void> {
    this.#requireLeader();
    const change = this.#changes.start(wanted, options);
    this.#group.wake();
    await change;
  }

  /** Takes a configuration by force. */
  resetPeers(peers: readonly PeerInfo[]): Promise<void> {
    return this.#reset.run(peers);
  }

  /** Transfers leadership, and resolves when the target leads. */
  async transferLeadershipTo(to: PeerId | "any"): Promise<void> {
    const raw = this.#requireLeader();
    const target = to === "any" ? this.#successor() : to;
    if (target === this.#group.peerId) return;
    const { groupId, members, host } = this.#group;
    if (target === undefined) throw noSuccessor(groupId);
    const { storeId = 0, role } = members.get(target) ?? {};
    if (!host.conditions.mayTransferTo(storeId) || host.conditions.isLoading(storeId, groupId))
      throw takesNoLeadership(groupId, target, storeId);
    if (role !== "voter") throw new RheaError("OPERATION_REFUSED", `group ${groupId}: peer ${target} is not a voter`);
    raw.transferLeader(target);
    const { electionTicks, heartbeatTicks } = host.limits;
    const transfer = this.#transfers.waitFor(target, host.tick + electionTicks + heartbeatTicks);
    this.#group.wake();
    await transfer;
  }

  /** Aborts a leader transfer to a store that no longer accepts leadership, so that proposals resume. */
  abortTransferTo(storeId: number): void {
    const { core, peerId } = this.#group;
    const transferee = core?.basicStatus().leadTransferee ?? 0;
    if (transferee === 0 || this.#group.storeOf(transferee) !== storeId) return;
    this.#group.wake();
    // The core treats a transfer to the leader itself as cancelling the pending one.
    core?.transferLeader(peerId);
    this.#transfers.fail("its process does not accept leadership");
  }

  /** The members of a role that were heard from within an election timeout; the leader is one. */
  listAlive(role: PeerInfo["role"]): readonly PeerInfo[] {
    this.#requireLeader();
    const { members, host } = this.#group;
    const { tickMs, electionTicks } = host.limits;
    return members.all.filter(
      (peer) => peer.role === role && this.#group.silentMs(peer.peerId) <= tickMs * electionTicks,
    );
  }

  /**
   * Checks an incoming message. "diverged" means that the leader's log contradicts entries committed here, and the peer
   * must stop with the error.
   */
  check(
    message: Message,
    core: RawNode | undefined,
  ): { readonly kind: "accept" | "drop" } | { readonly kind: "diverged"; readonly error: RheaError } {
    const { groupId, log } = this.#group;
    if (message.term >= FIRST_RESET_TERM) {
      const committed = core?.basicStatus().commit ?? 0;
      const decision = checkAfterReset(message, log, committed);
      if (decision === "drop") return DROP;
      if (decision === "diverged") return { kind: "diverged", error: divergedError(groupId, committed, message.term) };
    }
    const fork = core?.findFork(message) ?? 0;
    return fork === 0 ? ACCEPT : { kind: "diverged", error: forkError(groupId, fork, message) };
  }

  onTick(): void {
    this.#transfers.onTick(this.#group.host.tick);
    this.#changes.onTick();
  }

  /** A change's entry was applied. */
  onChangeApplied(entry: Entry, wasAccepted: boolean): void {
    this.#changes.onChangeApplied(entry, wasAccepted);
  }

  /** Everything up to `applied` is applied. */
  onApplied(applied: number): void {
    this.#changes.onApplied(applied);
    const { awaitedIndex } = this.#reset;
    if (awaitedIndex === 0 || applied < awaitedIndex) return;
    const raw = this.#group.requireCore();
    // The core learns of the applied index later, and refuses to campaign until it includes the reset.
    if (raw.basicStatus().applied < awaitedIndex) return;
    this.#reset.onApplied();
    raw.campaign();
    this.#group.wake();
  }

  onElected(): void {
    this.#changes.onElected();
  }

  /** Called when the known leader changes. A pending change is redirected to the new leader. */
  onLeader(leader: PeerId): void {
    this.#transfers.onLeader(leader);
    if (leader === 0 || leader === this.#group.peerId) return;
    this.#changes.onDeposed(notLeader(this.#group.groupId, this.#group.leaderHint()));
  }

  /** Fails the pending change after leadership was lost. */
  dropChange(why: RheaError): void {
    this.#changes.drop(why);
  }

  /** Fails all pending requests, because the peer is stopping. */
  reject(error: RheaError): void {
    this.#changes.drop(error);
    this.#transfers.reject(error);
    this.#reset.reject(error);
  }

  #requireLeader(): RawNode {
    const raw = this.#group.requireCore();
    if (!this.#group.isLeader) throw notLeader(this.#group.groupId, this.#group.leaderHint());
    return raw;
  }

  /** The voter that would take over best. */
  #successor(among: (peerId: PeerId) => boolean = () => true): PeerId | undefined {
    const { tickMs, electionTicks } = this.#group.host.limits;
    return pickSuccessor(this.#group.status(), tickMs * electionTicks, ({ peerId }) => among(peerId));
  }
}

const ACCEPT = { kind: "accept" } as const;
const DROP = { kind: "drop" } as const;

/**
 * `isOnlyCopy` makes the store retain the data as forked when the peer is removed (`peer-destroyer.ts`). The recovery
 * simulation recognizes this error by the words "two histories".
 */
function forkError(groupId: number, index: number, { from, term }: Message): RheaError {
  return new RheaError(
    "CORRUPTION",
    `group ${groupId} has two histories: its leader (peer ${from}, term ${term}) lacks entry ${index}, which is committed here. ` +
      "A voter came back with a stale disk. This peer stops and may hold the only copy of acknowledged writes: save its data before you replace it",
    { details: { regionId: groupId, isOnlyCopy: true } },
  );
}
