/**
 * The streams of the simulated network: a connection, its two ends, and messages in flight.
 *
 * Each direction delivers in order and at most once. The exception is the client's direction of a method in
 * `unreliable`, where every message but the first may be lost, duplicated or reordered.
 */
import { RheaError, type RpcStream } from "@rhea/common";
import type { EventQueue } from "./event-queue.js";
import type { ProcessTime } from "./process-time.js";
import type { SimRandom } from "./random.js";

/** A blocked stream breaks this long after a message was held back. An idle one stays open. */
const KEEPALIVE_MS = 3_000;

/** Fault settings, which may change while a simulation runs. */
export interface NetFaults {
  /** Chances per message of a method in `unreliable`. */
  lossRatio: number;
  duplicateRatio: number;
  reorderRatio: number;
  /** Extra delay of slow messages, and how many of them are slow. */
  tailMs: number;
  tailRatio: number;
  /**
   * Probability that a killed process's message on such a stream becomes a straggler, which arrives much later, perhaps
   * after the restart.
   */
  stragglerRatio: number;
  /** The maximum delay of a straggler. */
  stragglerMs: number;
  /** Paths of methods whose messages need not arrive in order. Their first message of a stream always does. */
  unreliable: readonly string[];
}

/** What all streams of a network share. */
export class NetworkState {
  readonly faults: NetFaults = {
    lossRatio: 0,
    duplicateRatio: 0,
    reorderRatio: 0,
    tailMs: 50,
    tailRatio: 0.01,
    stragglerRatio: 0,
    stragglerMs: 600,
    unreliable: [],
  };
  /** Sees every message of streams, before it is encoded: from which node to which, and whether it answers. */
  tap: ((from: string, to: string, path: string, message: unknown, isResponse: boolean) => void) | undefined;
  /** May change a message of a stream as it arrives, or lose it (undefined). */
  intercept: ((path: string, from: string, to: string, bytes: Uint8Array) => Uint8Array | undefined) | undefined;
  /** Stream messages delivered so far, without stragglers. Unary calls do not count. */
  delivered = 0;
  /** Messages that came long after their sender's death. */
  stragglers = 0;
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly connections = new Set<Connection>();
  /** Directions, as `from>to`. */
  readonly blocked = new Set<string>();
  readonly held: { readonly connection: Connection; readonly send: () => void; readonly link: string }[] = [];
  /** By node: ms added to every message that it sends or receives. */
  readonly slowNodes = new Map<string, number>();
  readonly #fixedDelayMs: number | undefined;
  #digest = 0;

  constructor(queue: EventQueue, random: SimRandom, fixedDelayMs: number | undefined) {
    this.queue = queue;
    this.random = random;
    this.#fixedDelayMs = fixedDelayMs;
  }

  /** Digest of the times and lengths of the messages that `delivered` counts. */
  get digest(): string {
    return (this.#digest >>> 0).toString(16);
  }

  countDelivery(bytes: Uint8Array): void {
    this.delivered++;
    this.#digest = Math.imul(this.#digest ^ bytes.length, 0x01000193) ^ Math.trunc(this.queue.nowMs * 1e3);
  }

  /** Draws how long a message takes. */
  delay(): number {
    if (this.#fixedDelayMs !== undefined) return this.#fixedDelayMs;
    const { random, faults } = this;
    return 0.1 + random.fraction() * 0.8 + (random.chance(faults.tailRatio) ? random.fraction() * faults.tailMs : 0);
  }

  addedDelay(one: string, other: string): number {
    return (this.slowNodes.get(one) ?? 0) + (this.slowNodes.get(other) ?? 0);
  }

  /** Runs `arrive` once a message has crossed the network. */
  afterLatency(arrive: () => void, addedMs = 0): void {
    this.queue.plan(this.delay() + addedMs, arrive);
  }
}

/** One end of a byte stream. */
class End {
  readonly node: string;
  /** The other end, as this one calls it. */
  readonly remote: string;
  /** The link on which this end receives, as `from>to`. */
  readonly link: string;
  /** What has not arrived here yet, in order. */
  readonly inFlight: Uint8Array[] = [];
  /** When the last in-order message is due here. Later ones, and a close, are never scheduled before it. */
  lastArrivalMs: number;
  isOpen = true;
  #listener: { onBytes(bytes: Uint8Array): void; onEnd(error: Error | undefined): void } | undefined;
  readonly #waiting: Uint8Array[] = [];
  #ended: { readonly error: Error | undefined } | undefined;

  constructor(node: string, remote: string, nowMs: number) {
    this.node = node;
    this.remote = remote;
    this.link = `${hostOf(remote)}>${node}`;
    this.lastArrivalMs = nowMs;
  }

  /** Sets the listener and hands over what came before. */
  attach(onBytes: (bytes: Uint8Array) => void, onEnd: (error: Error | undefined) => void): void {
    this.#listener = { onBytes, onEnd };
    for (const bytes of this.#waiting.splice(0)) onBytes(bytes);
    if (this.#ended !== undefined) onEnd(this.#ended.error);
  }

  deliver(bytes: Uint8Array): void {
    if (this.#listener === undefined) this.#waiting.push(bytes);
    else this.#listener.onBytes(bytes);
  }

  finish(error: Error | undefined): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    this.isOpen = false;
    this.#listener?.onEnd(error);
  }
}

/** The node of `host:port`, or of `host` alone. */
export function hostOf(address: string): string {
  return address.replace(/:\d*$/, "");
}

/** One stream between two nodes. */
export class Connection {
  readonly network: NetworkState;
  readonly path: string;
  readonly client: End;
  readonly server: End;
  readonly isUnreliable: boolean;
  /** When the first message to the server arrives: none may overtake it. */
  openMs: number;
  /** Whether the first message has reached the server. Reordered messages that come before it are dropped. */
  isBegun = false;
  sent = 0;
  isOpen = true;

  constructor(network: NetworkState, node: string, address: string, path: string) {
    this.network = network;
    this.path = path;
    this.openMs = network.queue.nowMs;
    this.client = new End(node, address, this.openMs);
    this.server = new End(hostOf(address), node, this.openMs);
    this.isUnreliable = network.faults.unreliable.includes(path);
    network.connections.add(this);
  }

  /** Drops the connection without notifying either end. */
  forget(): void {
    this.isOpen = false;
    this.network.connections.delete(this);
  }

  /** Breaks the connection, and notifies both ends. */
  reset(what: string): void {
    if (!this.isOpen) return;
    this.forget();
    const error = new RheaError("UNAVAILABLE", `${what}: connection reset`);
    for (const end of [this.client, this.server]) this.network.afterLatency(() => end.finish(error));
  }

  /** Schedules late delivery of a killed client's in-flight messages, which raft must tolerate. */
  deliverStragglers(): void {
    const { faults, queue, random } = this.network;
    if (faults.stragglerRatio === 0 || !this.isUnreliable || !this.isBegun || !random.chance(faults.stragglerRatio))
      return;
    for (const bytes of this.server.inFlight) {
      queue.plan(random.fraction() * faults.stragglerMs, () => {
        this.network.stragglers++;
        this.server.deliver(bytes);
      });
    }
  }

  /** Wraps one end as a typed `RpcStream`. */
  asStream<In, Out>(
    end: End,
    encode: (message: Out) => Uint8Array,
    decode: (bytes: Uint8Array) => In,
    arrive: ProcessTime["arrive"],
  ): RpcStream<In, Out> {
    const { network } = this;
    const { queue } = network;
    const other = end === this.server ? this.client : this.server;
    return {
      remote: end.remote,
      queuedBytes: 0,
      listen: (listener) => {
        queue.plan(0, () =>
          end.attach(
            (bytes) => arrive(end, () => listener.onMessage(decode(bytes))),
            (error) => arrive(end, () => listener.onClose(error)),
          ),
        );
      },
      send: (message) => {
        if (!end.isOpen || !this.isOpen) return false;
        network.tap?.(end.node, other.node, this.path, message, end === this.server);
        new Packet(this, other, encode(message)).send();
        return true;
      },
      close: (error) => {
        if (!end.isOpen) return;
        end.isOpen = false;
        queue.plan(Math.max(queue.nowMs + network.delay(), other.lastArrivalMs) - queue.nowMs, () => {
          this.forget();
          other.finish(error);
        });
        queue.plan(0, () => end.finish(error));
      },
    };
  }
}

/** A message in flight. A class, because closures dominated the simulator's profile here. */
class Packet {
  readonly #connection: Connection;
  readonly #to: End;
  readonly #isFirst: boolean;
  readonly #bytes: Uint8Array;

  constructor(connection: Connection, to: End, bytes: Uint8Array) {
    this.#connection = connection;
    this.#to = to;
    this.#isFirst = connection.sent++ === 0;
    this.#bytes = Buffer.from(bytes);
  }

  /** Sends the message, or waits until the link is unblocked. */
  send(): void {
    const { network, isOpen, isUnreliable, server } = this.#connection;
    const { random, faults } = network;
    if (!isOpen) return;
    if (network.blocked.has(this.#to.link)) {
      this.#hold(() => this.send());
      return;
    }
    const isLossy = isUnreliable && this.#to === server && !this.#isFirst;
    if (isLossy && random.chance(faults.lossRatio)) return;
    const overtakes = isLossy && random.chance(faults.reorderRatio);
    if (!overtakes) this.#to.inFlight.push(this.#bytes);
    this.#transmit(overtakes);
    if (isLossy && random.chance(faults.duplicateRatio)) this.#transmit(true);
  }

  #hold(send: () => void): void {
    const connection = this.#connection;
    const { held, queue } = connection.network;
    held.push({ connection, send, link: this.#to.link });
    queue.plan(KEEPALIVE_MS, () => {
      if (held.some((item) => item.connection === connection)) connection.reset("held");
    });
  }

  #transmit(overtakes: boolean): void {
    const connection = this.#connection;
    const { network } = connection;
    const { queue } = network;
    const delayMs = network.delay() + network.addedDelay(connection.client.node, connection.server.node);
    let atMs = Math.max(queue.nowMs + delayMs, this.#isFirst ? 0 : connection.openMs);
    if (!overtakes) atMs = this.#to.lastArrivalMs = Math.max(atMs, this.#to.lastArrivalMs);
    if (this.#isFirst) connection.openMs = atMs;
    queue.plan(atMs - queue.nowMs, () => this.#arrive(overtakes));
  }

  /** Delivers the oldest message in flight, or this one if it is reordered. */
  #arrive(overtakes: boolean): void {
    const connection = this.#connection;
    const { network } = connection;
    const to = this.#to;
    if (!connection.isOpen) return;
    if (network.blocked.has(to.link)) {
      this.#hold(() => this.#transmit(overtakes));
      return;
    }
    const sent = overtakes ? this.#bytes : to.inFlight.shift();
    if (sent === undefined || (overtakes && !connection.isBegun)) return;
    if (to === connection.server) connection.isBegun = true;
    const bytes = network.intercept ? network.intercept(connection.path, hostOf(to.remote), to.node, sent) : sent;
    if (bytes === undefined) return;
    network.countDelivery(bytes);
    to.deliver(bytes);
  }
}
