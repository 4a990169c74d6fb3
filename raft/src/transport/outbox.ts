/**
 * The send queue to one store: coalesced heartbeats and their acks first, then messages in order, bounded in bytes and
 * count. `PeerLink` drains it.
 */
import type {
  HeartbeatAckItemInit,
  HeartbeatItemInit,
  ProcessConditionInit,
  ProcessHeartbeatAckInit,
  RaftBatchInit,
  RaftMessageInit,
} from "@rhea/proto";

/**
 * The most bytes of messages in one batch; a single larger message is sent alone. With its heartbeats, a batch must fit
 * the 16 MiB message limit of the RPC layer.
 */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;
/** What a message costs beside its entries, roughly. */
const MESSAGE_OVERHEAD_BYTES = 64;
/** Messages without entries that may wait: votes, answers, requests of reads. */
const MAX_EMPTY_MESSAGES = 65_536;
const NO_BYTES = new Uint8Array(0);

/** The store-level response to a heartbeat, with the result of comparing the digests of quiesced groups. */
export interface HeartbeatAck extends ProcessHeartbeatAckInit {
  readonly sentMs: number;
  readonly compared: boolean;
  readonly differing: readonly number[];
  readonly left: readonly number[];
}

/** Collects what is to be sent to one store. */
export class Outbox {
  readonly #limitBytes: number;
  #heartbeats: HeartbeatItemInit[] = [];
  #acks: HeartbeatAckItemInit[] = [];
  #digest: Uint8Array | undefined;
  #woken: number[] = [];
  #heartbeatAck: HeartbeatAck | undefined;
  #condition: ProcessConditionInit | undefined;
  #isConditionDue = false;
  #messages: RaftMessageInit[] = [];
  #sizes: number[] = [];
  #bytes = 0;
  #empty = 0;

  /**
   * `limitBytes` bounds the entries waiting; heartbeats and acks are always taken. An empty queue takes a message of
   * any size, or an entry above the limit could never be replicated.
   */
  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** Messages waiting, heartbeats not among them. */
  get messages(): number {
    return this.#messages.length;
  }

  /** Bytes of the messages waiting. */
  get bytes(): number {
    return this.#bytes;
  }

  isEmpty(): boolean {
    return this.#messages.length === 0 && !this.hasHeartbeats;
  }

  get hasHeartbeats(): boolean {
    return (
      this.#isConditionDue ||
      this.#heartbeats.length > 0 ||
      this.#acks.length > 0 ||
      this.#digest !== undefined ||
      this.#heartbeatAck !== undefined
    );
  }

  addHeartbeat(item: HeartbeatItemInit): void {
    this.#heartbeats.push(item);
  }

  addAck(item: HeartbeatAckItemInit): void {
    this.#acks.push(item);
  }

  /** Sets the digest of quiesced groups, and adds the groups that have woken. An empty digest makes a plain ping. */
  setDigest(digest: Uint8Array, woken: readonly number[]): void {
    this.#digest = digest;
    if (woken.length > 0) this.#woken.push(...woken);
  }

  /** Queues a heartbeat ack. Several in one batch are merged, keeping the oldest send time. */
  addHeartbeatAck({ sentMs, compared, differing, left }: HeartbeatAck): void {
    const earlier = this.#heartbeatAck;
    this.#heartbeatAck =
      earlier === undefined
        ? { sentMs, compared, differing, left }
        : {
            sentMs: Math.min(sentMs, earlier.sentMs),
            compared: compared || earlier.compared,
            differing: [...new Set([...earlier.differing, ...differing])],
            left: [...new Set([...earlier.left, ...left])],
          };
  }

  /**
   * Sends this store's condition (stopping, low on space, loading) now and with every later heartbeat and ack, since
   * any of them may be lost.
   */
  setCondition(condition: ProcessConditionInit): void {
    this.#condition = condition;
    this.#isConditionDue = true;
  }

  /** Queues a message with `entryBytes` of payload; false (and not queued) when the queue is full for its kind. */
  addMessage(message: RaftMessageInit, entryBytes: number): boolean {
    if (entryBytes > 0) {
      if (this.#bytes + entryBytes > this.#limitBytes && this.#bytes > 0) return false;
    } else if (this.#empty >= MAX_EMPTY_MESSAGES) return false;
    else this.#empty++;
    const size = entryBytes + MESSAGE_OVERHEAD_BYTES;
    this.#messages.push(message);
    this.#sizes.push(size);
    this.#bytes += size;
    return true;
  }

  /**
   * Takes the next batch out: all heartbeats and acks, and (unless `heartbeatsOnly`) as many messages as fit. `nowMs`:
   * monotonic.
   */
  takeBatch(heartbeatsOnly: boolean, nowMs: number): RaftBatchInit {
    const isHeartbeat = this.#heartbeats.length > 0 || this.#digest !== undefined;
    const batch = {
      acks: this.#acks,
      heartbeat: isHeartbeat
        ? {
            sentMs: Math.floor(nowMs),
            items: this.#heartbeats,
            digest: this.#digest ?? NO_BYTES,
            woken: this.#woken,
          }
        : undefined,
      heartbeatAck: this.#heartbeatAck,
      condition: this.hasHeartbeats ? this.#condition : undefined,
      messages: heartbeatsOnly ? [] : this.#takeMessages(),
    };
    this.dropHeartbeats();
    return batch;
  }

  /** Drops heartbeats and acks, which the next round supersedes. */
  dropHeartbeats(): void {
    this.#heartbeats = [];
    this.#acks = [];
    this.#digest = undefined;
    this.#woken = [];
    this.#heartbeatAck = undefined;
    this.#isConditionDue = false;
  }

  /** Drops everything and returns the messages that were waiting. */
  clear(): readonly RaftMessageInit[] {
    this.dropHeartbeats();
    return this.#takeAll();
  }

  #takeAll(): RaftMessageInit[] {
    const all = this.#messages;
    this.#messages = [];
    this.#sizes = [];
    this.#bytes = 0;
    this.#empty = 0;
    return all;
  }

  #takeMessages(): RaftMessageInit[] {
    if (this.#bytes <= MAX_BATCH_BYTES) return this.#takeAll();
    let count = 0;
    let bytes = 0;
    for (const size of this.#sizes) {
      if (count > 0 && bytes + size > MAX_BATCH_BYTES) break;
      if (size === MESSAGE_OVERHEAD_BYTES) this.#empty--;
      bytes += size;
      count++;
    }
    this.#bytes -= bytes;
    this.#sizes.splice(0, count);
    return this.#messages.splice(0, count);
  }
}
