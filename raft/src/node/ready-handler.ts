/**
 * Handles one group's `Ready`s in the mode that etcd calls AsyncStorageWrites: appends go to the shared log, committed
 * entries to the applier, and messages to the transport. The host calls it once per Ready cycle (`ready-cycle.ts`) and
 * when an append becomes durable.
 */
import type { RheaError } from "@rhea/common";
import { LOCAL_APPEND_THREAD, LOCAL_APPLY_THREAD, type RawNode } from "../core/index.js";
import type { Message, PeerId } from "../core/types.js";
import type { GroupLog } from "../log/api.js";
import type { Applier } from "./apply.js";
import type { ClientRequests } from "./clients/client-requests.js";
import type { AwaitedAppend, GroupHost, ReadyBatch } from "./group-host.js";
import type { GroupAdmin } from "./members/group-admin.js";
import type { CallbackQueue } from "./reports/callback-queue.js";
import type { RoleNotifier } from "./reports/role-notifier.js";
import type { LogTruncator } from "./snapshots/log-truncator.js";
import type { StagedSlot } from "./snapshots/staged-slot.js";
import type { StatePersistence } from "./snapshots/state-persistence.js";
import { StorageAppends } from "./storage-appends.js";

/** Further Readies wait for the next cycle, so that no group starves the others. */
const MAX_READIES_PER_CYCLE = 8;

/** The view of `Group` that the handler needs. `G` is `Group` itself, which imports this file. */
export interface ReadyGroup<G> {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly term: number;
  readonly applied: number;
  readonly log: GroupLog;
  readonly admin: GroupAdmin;
  readonly host: GroupHost<G>;
  /** Undefined unless the peer is running. */
  readonly core: RawNode | undefined;
  /** Stays defined after the peer has stopped. */
  readonly startedCore: RawNode | undefined;
  readonly isStopping: boolean;
  considerTruncation(): void;
  fail(error: RheaError): void;
}

export interface ReadyHandlerDependencies<G> {
  readonly group: G;
  readonly applier: Applier;
  readonly requests: ClientRequests;
  readonly callbacks: CallbackQueue;
  readonly role: RoleNotifier;
  readonly staged: StagedSlot;
  readonly truncator: LogTruncator;
  readonly persistence: StatePersistence;
}

export class ReadyHandler<G extends ReadyGroup<G>> {
  readonly #deps: ReadyHandlerDependencies<G>;
  #appends: StorageAppends;
  /** Outgoing messages, buffered until the group's `created` record is durable. Undefined afterwards. */
  #buffered: Message[] | undefined;

  constructor(deps: ReadyHandlerDependencies<G>, isBeingCreated: boolean) {
    this.#deps = deps;
    this.#appends = new StorageAppends(deps.group.log, deps.staged);
    if (isBeingCreated) this.#buffered = [];
  }

  /** Whether the group's `created` record is not durable yet. */
  get isBeingCreated(): boolean {
    return this.#buffered !== undefined;
  }

  get hasInflightAppends(): boolean {
    return !this.#appends.isIdle;
  }

  /** Rereads term and vote from the log, after a forced membership reset has changed them. */
  reload(): void {
    this.#appends = new StorageAppends(this.#deps.group.log, this.#deps.staged);
  }

  /** Drains the core's Readies into `batch` and the outboxes. Never calls the state machine. */
  collect(batch: ReadyBatch<G>): void {
    const { group, requests, staged, truncator } = this.#deps;
    const raw = group.core;
    if (raw === undefined) return;
    if (requests.submit(raw)) group.host.countReadRound();
    let count = 0;
    while (raw.hasReady() && count++ < MAX_READIES_PER_CYCLE) {
      this.#updateRole(raw);
      const { readStates, messages } = raw.ready();
      for (const { requestCtx, index } of readStates) requests.confirmRead(requestCtx, index);
      for (const message of messages) this.#dispatch(message, batch);
    }
    if (raw.hasReady()) group.host.markDirty(group);
    // A staged snapshot that none of these Readies took was ignored by the core, so its files can go.
    if (staged.isFull) staged.end(undefined);
    const truncation = truncator.takeRecord();
    if (truncation !== undefined) batch.records.push(truncation);
  }

  /** Runs queued callbacks and applies committed entries. With `isDeferred`, the entries wait for the next cycle. */
  applyCommitted(isDeferred: boolean): void {
    const { group, applier, requests, callbacks, truncator } = this.#deps;
    if (group.isStopping) return;
    const failure = callbacks.flush(group.groupId);
    if (failure !== undefined) group.fail(failure);
    if (applier.hasWork && isDeferred) group.host.markDirty(group);
    else if (applier.hasWork) {
      applier.run();
      group.admin.onApplied(group.applied);
      group.log.release?.(group.startedCore?.spentIndex() ?? 0);
      if (truncator.isCheckDue(group.applied)) group.considerTruncation();
    }
    callbacks.flushDropped();
    requests.onApplied(group.applied);
  }

  /** Called when an append is durable: delivers the responses that waited for it. */
  onDurable({ responses, hasRecords, installed, hardState }: AwaitedAppend<G>): void {
    const { group, applier, requests, staged, persistence } = this.#deps;
    if (hasRecords) this.#appends.onDurable();
    if (hardState !== undefined) group.host.options.observer?.onHardState?.(group.groupId, group.peerId, hardState);
    if (group.core === undefined) return;
    if (installed !== undefined) {
      applier.addSnapshot(persistence.installation(installed));
      requests.onInstalled(installed.saved.index);
      staged.end(undefined);
    }
    this.#deliver(responses);
    // A leader's own append usually commits nothing yet.
    if (installed !== undefined || group.core.hasReady()) group.host.markDirty(group);
  }

  /** Called when the group's `created` record is durable: sends the messages that were held until then. */
  onCreated(): void {
    const { group } = this.#deps;
    const buffered = this.#buffered ?? [];
    this.#buffered = undefined;
    if (group.core !== undefined) for (const message of buffered) this.#send(message);
  }

  /** Delivers the responses of a finished append or apply, to the local core or to other peers. */
  respond(responses: readonly Message[]): void {
    const { group } = this.#deps;
    if (group.core === undefined) return;
    this.#deliver(responses);
    group.host.markDirty(group);
  }

  #deliver(responses: readonly Message[]): void {
    const { group } = this.#deps;
    for (const message of responses) {
      if (message.to === group.peerId) group.startedCore?.step(message);
      else this.#send(message);
    }
  }

  /** Detects a change of term, leader or role, and notifies the components that depend on it. */
  #updateRole(raw: RawNode): void {
    const { group, requests, role, truncator } = this.#deps;
    const status = raw.basicStatus();
    const change = role.update(status);
    if (change === undefined) return;
    if (change.stopped !== undefined) requests.onDeposed();
    if (change.started) {
      // All groups' heartbeats fall on the same ticks, so that one message per store carries them.
      const behind = group.host.tick % group.host.limits.heartbeatTicks;
      for (let i = 0; i < behind; i++) raw.tick();
      group.host.options.observer?.onLeader?.(group.groupId, group.peerId, status.term, group.log.lastIndex);
      group.admin.onElected();
    }
    if (change.hasNewLeader) {
      group.admin.onLeader(status.lead);
      truncator.setLeaderTruncatedIndex(0);
      requests.onNewLeader(raw);
    }
  }

  #dispatch(message: Message, batch: ReadyBatch<G>): void {
    const { group, applier } = this.#deps;
    if (message.to === LOCAL_APPEND_THREAD) this.#append(message, batch);
    else if (message.to === LOCAL_APPLY_THREAD) {
      group.host.options.observer?.onCommitted?.(group.groupId, group.peerId, group.term, message.entries);
      applier.addEntries(message.entries, message.responses ?? []);
    } else this.#send(message);
  }

  #append(message: Message, batch: ReadyBatch<G>): void {
    const { group } = this.#deps;
    const awaited = this.#appends.take<G>(group, message, batch);
    // Votes and acknowledgements promise that this write and all earlier ones of the group are durable. Even without
    // records of their own, they may leave at once only if no append is in flight.
    if (!awaited.hasRecords && this.#appends.isIdle) this.respond(awaited.responses);
    else batch.awaited.push(awaited);
  }

  #send(message: Message): void {
    const { group } = this.#deps;
    // A leader whose disk is stalled goes silent, so that its followers elect another. Raft resends dropped appends
    // after a rejection.
    if (group.host.isDiskStalled && (message.type === "heartbeat" || message.type === "app")) return;
    if (this.#buffered !== undefined) this.#buffered.push(message);
    else if (message.type === "snap") group.host.transport.sendSnapshot(group, message);
    else group.host.transport.send(group, message);
  }
}
