/**
 * Connects the raft host's groups to other stores: sends their messages and snapshots, and routes incoming ones to
 * them.
 *
 * Delivery is not guaranteed, and nothing here resends a message. A leader that is told of a loss (`onUnreachable`)
 * probes the follower and resends. Every snapshot's outcome must be reported, because replication to its receiver is
 * paused until then.
 */
import type { Logger, RpcServer } from "@rhea/common";
import type { Message } from "../core/types.js";
import type { StaleDiskCheck } from "../stale-disk/stale-disk-check.js";
import type { Handshaker } from "../transport/handshake.js";
import { Inbound } from "../transport/inbound.js";
import type { HostLimits, RaftHostOptions } from "./api.js";
import type { GroupRegistry } from "./group-registry.js";
import type { Group } from "./group.js";
import type { HostLoop } from "./host-loop.js";
import type { Links } from "./messages/links.js";
import { MessageRouter } from "./messages/message-router.js";
import { isInitialMessage, NO_DESCRIPTION, enqueueMessage } from "./messages/sending.js";
import type { Quiescer } from "./quiesce/quiescer.js";
import type { ReadyCycle } from "./ready-cycle.js";
import { snapshotJob } from "./snapshots/snapshot-job.js";
import { SnapshotReceiver } from "./snapshots/snapshot-receiver.js";
import { SnapshotSender } from "./snapshots/snapshot-sender.js";
import type { SnapshotStaging } from "./snapshots/snapshot-staging.js";
import type { StoreConditions } from "./store-conditions.js";

export interface HostTransportDependencies {
  readonly options: RaftHostOptions;
  readonly limits: HostLimits;
  readonly loop: HostLoop;
  readonly links: Links;
  readonly conditions: StoreConditions;
  readonly quiescer: Quiescer;
  readonly staleDisk: StaleDiskCheck;
  readonly cycle: ReadyCycle;
  readonly staging: SnapshotStaging;
  readonly handshaker: Handshaker;
  readonly resolve: (storeId: number) => string | undefined;
  readonly groups: ReadonlyMap<number, Group>;
  readonly registry: GroupRegistry;
  /** Rate-limited, because other stores can cause log lines. */
  readonly logger: Logger;
}

export class HostTransport {
  readonly #router: MessageRouter;
  readonly #inbound: Inbound;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #deps: HostTransportDependencies;

  constructor(deps: HostTransportDependencies) {
    this.#deps = deps;
    this.#router = this.#createRouter();
    this.#inbound = this.#createInbound(deps.logger);
    this.#sender = this.#createSnapshotSender(deps.logger);
    this.#receiver = this.#createSnapshotReceiver(deps.logger);
  }

  addTo(server: RpcServer): void {
    this.#inbound.addTo(server);
    this.#receiver.addTo(server);
  }

  get messagesReceived(): number {
    return this.#router.messages;
  }

  snapshotStats() {
    return {
      sendingSnapshots: this.#sender.count,
      receivingSnapshots: this.#receiver.count,
      ...this.#sender.totals,
      ...this.#receiver.totals,
    };
  }

  /**
   * Queues a message for the next flush. If it is withheld or the outbox is full, the group is told that the peer is
   * unreachable. A message to a peer whose store is unknown is dropped silently.
   */
  send(group: Group, message: Message): void {
    const { loop, links, conditions, quiescer, cycle } = this.#deps;
    const { groupId } = group;
    const storeId = group.storeOf(message.to);
    // The peer's store is unknown until the configuration that adds the peer is applied here.
    if (storeId === 0) return;
    if (conditions.withholds(group, message)) {
      group.onUnreachable(message.to);
      return;
    }
    const mayWait = group.spareFollower.onSend(message, loop.nowMs);
    const outbox = mayWait ? links.delayedOutboxOf(storeId) : links.outboxOf(storeId);
    if (!cycle.isCollecting) loop.schedule();
    const description = isInitialMessage(message, group.activity) ? this.#describe(groupId) : undefined;
    const sender = {
      groupId,
      truncatedIndex: group.truncatedIndex,
      offersQuiesce: message.type === "heartbeat" && quiescer.offers(group, message),
      quiescedAt: message.type === "heartbeatResp" ? quiescer.agree(group, message) : 0,
    };
    if (!enqueueMessage(outbox, sender, group.spareFollower.marked(message), description))
      group.onUnreachable(message.to);
  }

  sendSnapshot(group: Group, message: Message): void {
    const { conditions, staging } = this.#deps;
    const description = isInitialMessage(message, group.activity) ? this.#describe(group.groupId) : undefined;
    const job = snapshotJob(group, message, description, staging);
    if (conditions.withholds(group, message)) job.onDone("failure");
    else this.#sender.send(job);
  }

  /** Called when the stream to a store broke, so that recent appends may be lost. */
  onBroken(storeId: number): void {
    const { loop, groups } = this.#deps;
    if (!loop.isRunning) return;
    for (const group of groups.values()) {
      // A quiesced group has nothing in flight.
      if (!group.knownIsLeader || group.quiescence.quiesced !== undefined) continue;
      for (const peer of group.members.all) if (peer.storeId === storeId) group.onUnreachable(peer.peerId);
    }
  }

  close(): void {
    this.#inbound.close();
    this.#sender.close();
    this.#receiver.close();
    this.#deps.links.close();
  }

  #describe(groupId: number) {
    return this.#deps.options.describeGroup?.(groupId) ?? NO_DESCRIPTION;
  }

  #createInbound(logger: Logger): Inbound {
    const { loop, links, conditions, quiescer, staleDisk, handshaker } = this.#deps;
    return new Inbound({
      handshaker,
      logger,
      onConnected: (from, incarnation) => {
        links.wake(from);
        conditions.onStore(from, incarnation);
        staleDisk.onStoreSeen(from);
        quiescer.onStore(from, incarnation);
        quiescer.onReachable(from);
      },
      onBatch: (from, incarnation, batch) => {
        loop.guard(() => {
          loop.readTime();
          this.#router.takeBatch(from, incarnation, batch);
          if (links.needsFlush) loop.schedule();
        });
      },
    });
  }

  #createRouter(): MessageRouter {
    const { options, loop, conditions, quiescer, staleDisk, groups, registry } = this.#deps;
    return new MessageRouter({
      host: options,
      groups,
      quiescer,
      floors: staleDisk.floors,
      isRunning: () => loop.isRunning,
      onCondition: (from, incarnation, condition) => conditions.onReport(from, incarnation, condition),
      discardStaged: (snapshot) => registry.discardStaged(snapshot),
    });
  }

  #createSnapshotSender(logger: Logger): SnapshotSender {
    const { options, limits, handshaker, resolve } = this.#deps;
    const { clock, net, scheduler } = options;
    return new SnapshotSender({
      handshaker,
      logger,
      maxSnapshots: limits.maxSnapshots,
      maxBytesPerSecond: limits.maxSnapshotBytesPerSecond,
      clock,
      net,
      scheduler,
      resolve,
    });
  }

  #createSnapshotReceiver(logger: Logger): SnapshotReceiver {
    const { options, limits, loop, staging, handshaker } = this.#deps;
    return new SnapshotReceiver({
      staging,
      scheduler: options.scheduler,
      handshaker,
      logger,
      maxSnapshots: limits.maxSnapshots,
      check: (from, header) => this.#router.checkSnapshot(from, header),
      deliver: (from, header, staged, done) => {
        loop.guard(() => this.#router.deliverSnapshot(from, header, staged, done));
      },
    });
  }
}
