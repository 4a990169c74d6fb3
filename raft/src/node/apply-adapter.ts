import { InvariantError, type Clock, type RheaError } from "@rhea/common";
import type { RawNode } from "../core/index.js";
import type { ConfChangeV2, ConfState, Entry, Message, PeerId } from "../core/types.js";
import type { GroupLog } from "../log/api.js";
import type { PeerInfo, StateMachine, Task } from "./api.js";
import type { ApplyTarget } from "./apply.js";
import type { ClientRequests } from "./clients/client-requests.js";
import type { GroupAdmin } from "./members/group-admin.js";
import type { MemberList } from "./members/membership.js";
import type { RoleNotifier } from "./reports/role-notifier.js";

/** The group whose entries are applied. */
export interface AppliedGroup {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly stateMachine: StateMachine;
  readonly members: MemberList;
  readonly admin: GroupAdmin;
  readonly log: GroupLog;
  readonly host: {
    readonly options: {
      readonly clock: Clock;
      readonly sharesBuffers?: boolean | undefined;
      onRemoved?(groupId: number): void;
    };
    readonly registry: { forgetStores(storeIds: readonly number[]): void };
  };
  /** The core; undefined before it starts. */
  readonly startedCore: RawNode | undefined;
  readonly ready: { respond(responses: readonly Message[]): void };
  wake(): void;
  fail(error: RheaError): void;
}

/**
 * Connects a group's `Applier` to the components that react to applied entries: the core, pending proposals, membership
 * changes and the host.
 *
 * At startup the applier may load a snapshot before the core exists. Entries come only from the core, so the methods
 * for membership changes can require it. `Group` creates this adapter before its `admin` and `ready`, so the
 * constructor must not read those.
 */
export class ApplyAdapter implements ApplyTarget {
  readonly groupId: number;
  readonly stateMachine: StateMachine;
  readonly members: MemberList;
  readonly sharesBuffers: boolean;
  readonly #group: AppliedGroup;
  readonly #requests: ClientRequests;
  readonly #role: RoleNotifier;

  constructor(group: AppliedGroup, requests: ClientRequests, role: RoleNotifier) {
    this.#group = group;
    this.groupId = group.groupId;
    this.stateMachine = group.stateMachine;
    this.members = group.members;
    this.sharesBuffers = group.host.options.sharesBuffers === true;
    this.#requests = requests;
    this.#role = role;
  }

  takeTask(entry: Entry): Task | undefined {
    return this.#requests.take(entry);
  }

  notifyCommitted(task: Task, index: number, term: number): void {
    this.#requests.notifyCommitted(task, index, term);
  }

  applyConfChange(change: ConfChangeV2): ConfState {
    const confState = this.#core("a change").applyConfChange(change);
    this.#group.wake();
    return confState;
  }

  resetMembership(conf: ConfState): ConfState {
    return this.#core("a configuration").resetMembership(conf);
  }

  isCoveredBySnapshot(index: number): boolean {
    return index < this.#core("a change").status().firstIndex;
  }

  onChangeApplied(entry: Entry, wasAccepted: boolean): void {
    this.#group.admin.onChangeApplied(entry, wasAccepted);
    this.#role.updateReplicators();
  }

  onLeft(members: readonly PeerInfo[]): void {
    const { host, groupId, peerId } = this.#group;
    host.registry.forgetStores(members.map(({ storeId }) => storeId));
    if (members.some((member) => member.peerId === peerId)) host.options.onRemoved?.(groupId);
  }

  clockMs(): number {
    return this.#group.host.options.clock.monotonicMs();
  }

  termOf(index: number): number {
    const { log } = this.#group;
    return index < log.truncatedIndex || index > log.lastIndex ? 0 : log.term(index);
  }

  respond(responses: readonly Message[]): void {
    this.#group.ready.respond(responses);
  }

  wake(): void {
    this.#group.wake();
  }

  fail(error: RheaError): void {
    this.#group.fail(error);
  }

  #core(what: string): RawNode {
    const core = this.#group.startedCore;
    if (core === undefined) throw new InvariantError(`group ${this.groupId}: ${what} without a core`);
    return core;
  }
}
