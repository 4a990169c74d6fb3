/**
 * The host's outgoing connections: one link per store, opened at the first message and flushed once per Ready cycle.
 */
import type { RheaError, TimerHandle } from "@rhea/common";
import type { ProcessConditionInit } from "@rhea/proto";
import type { PeerId } from "../../core/types.js";
import type { Handshaker } from "../../transport/handshake.js";
import type { Outbox } from "../../transport/outbox.js";
import { PeerLink } from "../../transport/peer-link.js";
import type { LinkStats, RaftHostOptions } from "../api.js";

const NO_GROUPS = new Uint8Array(0);
/**
 * The queue limit per store, in inflight windows. All groups together normally have at most 4 windows in flight, and
 * exceed that only by one message per group. So a group that loses a message to a full outbox has nothing else queued
 * that it would resend.
 */
const QUEUED_WINDOWS = 8;
/**
 * The longest that a delayed message waits to share a batch. It adds to the latency of a round that needs its spare
 * follower.
 */
const BATCH_DELAY_MS = 4;

export interface LinksOptions {
  readonly host: RaftHostOptions;
  /** The limit from one group to one follower. */
  readonly maxInflightBytes: number;
  readonly handshaker: Handshaker;
  /** Where a store is reached. */
  readonly resolve: (storeId: number) => string | undefined;
  /** Schedules a Ready cycle, which ends with {@link Links.flush}. */
  readonly schedule: () => void;
  /** A message of this group to this peer could not be sent. */
  readonly onDropped: (groupId: number, toPeer: PeerId) => void;
  /** A stream broke: what was sent recently may be lost. */
  readonly onBroken: (storeId: number) => void;
  /** The process at the other end is taken to be gone: its connection ended, and the next one was refused. */
  readonly onGone: (storeId: number) => void;
  /** The process at the other end answered. */
  readonly onUp: (storeId: number) => void;
  /** The other process has seen a newer incarnation of this one, so the local disk is stale. */
  readonly onStale: (error: RheaError) => void;
}

export class Links {
  readonly #options: LinksOptions;
  readonly #links = new Map<number, PeerLink>();
  readonly #dirty = new Set<PeerLink>();
  readonly #awaitingHeartbeat = new Set<PeerLink>();
  readonly #flushTimers = new Map<PeerLink, TimerHandle>();
  #messagesSent = 0;
  #condition: ProcessConditionInit | undefined;

  constructor(options: LinksOptions) {
    this.#options = options;
  }

  get messagesSent(): number {
    return this.#messagesSent;
  }

  stats(): LinkStats[] {
    return [...this.#links.values()].map((link) => link.stats());
  }

  /** Returns the outbox to a store; what is put into it leaves with the next flush. */
  outboxOf(storeId: number): Outbox {
    const link = this.#links.get(storeId) ?? this.#open(storeId);
    this.#dirty.add(link);
    return link.outbox;
  }

  /**
   * Like {@link outboxOf}, for items that can wait for the next batch to that store, or at most until
   * {@link onHeartbeatTick}.
   */
  piggybackOutboxOf(storeId: number): Outbox {
    const link = this.#links.get(storeId) ?? this.#open(storeId);
    this.#awaitingHeartbeat.add(link);
    return link.outbox;
  }

  /** Like {@link piggybackOutboxOf}, but what is put into it waits for `BATCH_DELAY_MS` at most. */
  delayedOutboxOf(storeId: number): Outbox {
    const link = this.#links.get(storeId) ?? this.#open(storeId);
    if (this.#dirty.has(link) || this.#flushTimers.has(link)) return link.outbox;
    const timer = this.#options.host.scheduler.setTimer(BATCH_DELAY_MS, () => {
      this.#dirty.add(link);
      this.#options.schedule();
    });
    this.#flushTimers.set(link, timer);
    return link.outbox;
  }

  onHeartbeatTick(): void {
    for (const link of this.#awaitingHeartbeat) this.#dirty.add(link);
    this.#awaitingHeartbeat.clear();
  }

  get needsFlush(): boolean {
    return this.#dirty.size > 0;
  }

  /** Sends what was put into outboxes since the last flush. */
  flush(): void {
    if (this.#dirty.size === 0) return;
    for (const link of this.#dirty) {
      this.#flushTimers.get(link)?.cancel();
      this.#flushTimers.delete(link);
      link.flush();
    }
    this.#dirty.clear();
  }

  /** Sends this store's condition (stopping, low on space, loading) to all stores, including those connected later. */
  broadcastCondition(condition: ProcessConditionInit): void {
    this.#condition = condition;
    for (const link of this.#links.values()) {
      link.outbox.setCondition(condition);
      this.#dirty.add(link);
    }
  }

  /** Whether the last attempt to connect to a store failed. */
  isDown(storeId: number): boolean {
    return this.#links.get(storeId)?.isDown ?? false;
  }

  /** Whether there is a connection to a store on which it has answered. */
  isUp(storeId: number): boolean {
    return this.#links.get(storeId)?.isUp ?? false;
  }

  /**
   * Sends an empty heartbeat, which opens the connection if necessary. It replaces a queued digest, so digests must be
   * queued only just before `flush`.
   */
  ping(storeId: number): void {
    this.outboxOf(storeId).setDigest(NO_GROUPS, []);
  }

  /** Ends the backoff for a store that is known to be alive. */
  wake(storeId: number): void {
    this.#links.get(storeId)?.wake();
  }

  close(): void {
    for (const timer of this.#flushTimers.values()) timer.cancel();
    for (const link of this.#links.values()) link.close();
  }

  #open(storeId: number): PeerLink {
    const { host, maxInflightBytes, handshaker, resolve, onDropped, onBroken, onGone, onUp, onStale } = this.#options;
    const { net, clock, scheduler, rng, logger } = host;
    const link = new PeerLink({
      storeId,
      maxQueuedBytes: QUEUED_WINDOWS * maxInflightBytes,
      handshaker,
      net,
      clock,
      scheduler,
      rng,
      logger,
      resolve,
      onDropped: ({ groupId = 0, toPeer = 0 }) => onDropped(groupId, toPeer),
      onBroken,
      onGone,
      onUp,
      onStale,
      onSent: (messages) => {
        this.#messagesSent += messages;
      },
    });
    this.#links.set(storeId, link);
    if (this.#condition !== undefined) link.outbox.setCondition(this.#condition);
    return link;
  }
}
