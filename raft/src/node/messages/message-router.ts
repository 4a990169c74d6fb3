/**
 * Routes incoming message batches and staged snapshots to their groups, and lets the application create peers that do
 * not exist yet.
 *
 * A message is dropped if the membership has its sender on another store (unless it was forwarded), or if `VoteFloors`
 * forbids it because this disk is a copy. Only an `initial` message, which describes its group, can create a peer. A
 * `snap` message in a batch is ignored, since the core may see one only after its files are staged.
 */
import { isRangeError, RheaError, rateLimitedLogger, type Logger } from "@rhea/common";
import type { HeartbeatAckItem, HeartbeatItem, ProcessCondition, RaftBatch, RaftMessage } from "@rhea/proto";
import type { VoteFloors } from "../../stale-disk/vote-floors.js";
import { makeMessage } from "../../core/index.js";
import type { RaftHostOptions, UnknownPeerMessage } from "../api.js";
import type { InstalledSnapshot } from "../apply.js";
import type { Group } from "../group.js";
import { mayBeCreated } from "../lifecycle.js";
import { isFromItsStore, requireValidIds } from "./message-check.js";
import type { Quiescer } from "../quiesce/quiescer.js";
import {
  ackFromWire,
  descriptionFromWire,
  heartbeatFromWire,
  messageFromWire,
  snapshotMetaFromWire,
} from "./message-codec.js";

export interface MessageRouterOptions {
  readonly host: RaftHostOptions;
  readonly groups: ReadonlyMap<number, Group>;
  readonly quiescer: Quiescer;
  readonly floors: VoteFloors;
  readonly isRunning: () => boolean;
  /** Receives a store's report of whether it is stopping, low on space or loading. */
  readonly onCondition: (fromStore: number, incarnation: number, condition: ProcessCondition) => void;
  readonly discardStaged: (snapshot: InstalledSnapshot) => void;
}

/** Hands messages to groups. Whatever it throws is fatal to the host. */
export class MessageRouter {
  readonly #options: MessageRouterOptions;
  readonly #logger: Logger;
  #messages = 0;

  constructor(options: MessageRouterOptions) {
    this.#options = options;
    this.#logger = rateLimitedLogger(options.host.logger, options.host.clock);
  }

  /** Messages taken in, heartbeats and their responses not among them. */
  get messages(): number {
    return this.#messages;
  }

  takeBatch(fromStore: number, incarnation: number, batch: RaftBatch): void {
    try {
      this.#takeItems(fromStore, incarnation, batch);
    } catch (error) {
      // The core rejects invalid numbers before it changes any state, so a malformed message is not fatal.
      if (!isRangeError(error)) throw error;
      this.#logger.log("error", "dropped a malformed message", { fromStore, why: error.message });
    }
  }

  /** Says why a snapshot is not wanted, before any of it is sent. */
  checkSnapshot(fromStore: number, header: RaftMessage): RheaError | undefined {
    const { groupId, toPeer } = header;
    const group = this.#options.isRunning() ? this.#groupFor(fromStore, header) : undefined;
    if (group?.peerId !== toPeer) return new RheaError("NOT_FOUND", `group ${groupId} has no peer ${toPeer} here`);
    if (group.stateMachine.onSnapshotLoad === undefined) {
      return new RheaError("OPERATION_REFUSED", `group ${groupId}: its state machine takes no snapshots`);
    }
    return group.isInstalling ? new RheaError("SERVER_BUSY", `group ${groupId} is installing a snapshot`) : undefined;
  }

  /** Passes a staged snapshot to its group. `done` is called once it is durable or has failed. */
  deliverSnapshot(
    fromStore: number,
    header: RaftMessage,
    staged: InstalledSnapshot,
    done: (error: RheaError | undefined) => void,
  ): void {
    const { groups, isRunning, discardStaged } = this.#options;
    const group = isRunning() ? groups.get(header.groupId) : undefined;
    const wire = messageFromWire(header);
    if (group === undefined || wire === undefined || header.snapshot === null) {
      discardStaged(staged);
      done(new RheaError("NOT_FOUND", `group ${header.groupId} no longer has a peer here`));
      return;
    }
    const { index, term, confState } = snapshotMetaFromWire(header.snapshot);
    const snapshot = { metadata: { index, term, confState }, data: Buffer.from(staged.staging) };
    group.receiveSnapshot(fromStore, makeMessage({ ...wire, snapshot }), staged, done);
  }

  #takeItems(fromStore: number, incarnation: number, batch: RaftBatch): void {
    const { quiescer, floors } = this.#options;
    const { condition, heartbeat, heartbeatAck, acks, messages } = batch;
    if (condition !== null) this.#options.onCondition(fromStore, incarnation, condition);
    // The items go before the comparison of digests in `endHeartbeat`, because they change which groups are quiesced.
    if (heartbeat !== null && quiescer.beginHeartbeat(fromStore, incarnation, heartbeat)) {
      for (const item of heartbeat.items) {
        const group = this.#groupFor(fromStore, item);
        const message = heartbeatFromWire(item);
        if (group === undefined || floors.mustDrop(item.groupId, message)) continue;
        group.receiveHeartbeat(fromStore, message, item.truncatedIndex);
        quiescer.onItem(fromStore, incarnation, group, item);
      }
      quiescer.endHeartbeat(fromStore, heartbeat);
    }
    for (const item of acks) {
      const group = this.#known(fromStore, item);
      if (group === undefined || quiescer.onHeartbeatAck(fromStore, incarnation, group, item)) continue;
      group.receive(fromStore, ackFromWire(item));
    }
    if (heartbeatAck !== null) quiescer.onDigestAck(fromStore, incarnation, heartbeatAck);
    for (const wire of messages) {
      this.#messages++;
      const group = this.#groupFor(fromStore, wire);
      const message = group === undefined ? undefined : messageFromWire(wire);
      if (message === undefined || message.type === "snap" || floors.mustDrop(wire.groupId, message)) continue;
      group?.receive(fromStore, message);
    }
  }

  /** The group a message is for; one that is not here may be created by the application. */
  #groupFor(fromStore: number, wire: RaftMessage | HeartbeatItem): Group | undefined {
    const { host, groups } = this.#options;
    const { groupId, toPeer } = wire;
    const group = this.#known(fromStore, wire);
    if (!wire.initial) return group;
    if (group !== undefined) {
      // The group itself drops a message that is addressed to another peer id.
      if (toPeer > group.peerId) this.#describe(fromStore, wire, (message) => host.onNewerPeer?.(message));
      return group;
    }
    if (groups.has(groupId) || !mayBeCreated(host.log.group(groupId)?.lifecycle, toPeer, wire.epoch?.confVer ?? 0))
      return undefined;
    this.#describe(fromStore, wire, (message) => host.onUnknownPeer?.(message));
    return groups.get(groupId);
  }

  /** Returns the local group, unless the claimed sender is on another store. */
  #known(fromStore: number, wire: RaftMessage | HeartbeatItem | HeartbeatAckItem): Group | undefined {
    requireValidIds(wire);
    const group = this.#options.groups.get(wire.groupId);
    if (group === undefined || isFromItsStore(group, fromStore, wire)) return group;
    const { groupId, fromPeer } = wire;
    const why = "its sender is on another store; the two may have begun with different lists of members";
    this.#logger.log("warn", `dropped a message: ${why}`, { groupId, fromPeer, fromStore });
    return undefined;
  }

  #describe(fromStore: number, wire: RaftMessage | HeartbeatItem, notify: (message: UnknownPeerMessage) => void): void {
    const { groupId, toPeer, fromPeer, term } = wire;
    notify({ ...descriptionFromWire(wire), groupId, toPeer, fromPeer, fromStore, term });
  }
}
