/**
 * Throttles the CPU time that each caller ("owner") spends in TLS and HTTP/2 parsing. Node reads up to 2 MiB per
 * connection and event-loop iteration, which takes seconds for handshakes, one-byte records or tiny frames. This layer
 * sits between TCP and TLS, forwards bytes in timed slices, and defers an owner that has spent its budget to a later
 * iteration.
 */
import type { Server, Socket } from "node:net";
import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { HandshakeFilter, type Trust } from "./handshake-filter.js";
import { RetainedBuffers } from "./retained-buffers.js";
import { RecordSlicer } from "./record-slicer.js";
import { dropDataOnceDestroyed, transportOf, writesOf } from "../internals/node-streams.js";

/** An owner's budget per iteration, and the most overrun that is carried forward. */
const BUDGET_MS = 4;
const DEBT_MS = 32;
/** The most that a port's handshakes get in an iteration. */
const MAX_HANDSHAKE_BUDGET_MS = 16;
const HANDSHAKE_BYTES = 64 << 10;
/**
 * Limit on the replies that TLS generates itself, such as key updates, for a peer that is not reading. HTTP/2 flow
 * control does not cover them.
 */
const UNREAD_REPLY_BYTES = 64 << 10;

/** One owner's time budget and output buffers. */
class Account {
  #budgetMs = BUDGET_MS;
  #spentMs = 0;
  #isScheduled = false;
  /** Throttled connections by IP address, served round-robin because all unauthenticated peers share one account. */
  readonly #queues = new Map<string, Set<MeteredSocket>>();
  readonly buffers: RetainedBuffers;

  constructor(onEnded: (why: string) => void) {
    this.buffers = new RetainedBuffers(nodeClock, nodeScheduler, onEnded);
  }

  get hasTime(): boolean {
    return this.#spentMs < this.#budgetMs;
  }

  /** Small charges accumulate across iterations, which avoids scheduling a callback in each. */
  spend(ms: number): void {
    this.#spentMs = Math.min(this.#spentMs + ms, DEBT_MS);
    if (this.#isScheduled || this.#spentMs < BUDGET_MS / 2) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#spentMs = Math.max(0, this.#spentMs - this.#budgetMs);
      this.#budgetMs = this.nextBudgetMs();
      this.spend(0);
      // A reinserted address is visited again, after the others.
      for (const [address, queue] of this.#queues) {
        const [socket] = queue;
        if (!this.hasTime || socket === undefined) return;
        queue.delete(socket);
        this.#queues.delete(address);
        if (queue.size > 0) this.#queues.set(address, queue);
        socket.resumeReading();
      }
    });
  }

  enqueue(socket: MeteredSocket): void {
    this.#queues.set(socket.from, (this.#queues.get(socket.from) ?? new Set()).add(socket));
  }

  leave(socket: MeteredSocket): void {
    const queue = this.#queues.get(socket.from);
    if (queue?.delete(socket) === true && queue.size === 0) this.#queues.delete(socket.from);
  }

  protected nextBudgetMs(): number {
    return BUDGET_MS;
  }
}

/**
 * A port's handshakes get as much time as other work took since their last budget. Node accepts a connection in every
 * iteration, so on a busy server a fixed budget falls behind, until handshakes time out and their clients start again.
 */
class HandshakeAccount extends Account {
  /** Of all ports, so that they do not raise each other's budgets. */
  static #totalMs = 0;
  #otherWorkMs = HandshakeAccount.#measureOtherWork();

  static #measureOtherWork(): number {
    return performance.eventLoopUtilization().active - HandshakeAccount.#totalMs;
  }

  override spend(ms: number): void {
    HandshakeAccount.#totalMs += ms;
    super.spend(ms);
  }

  protected override nextBudgetMs(): number {
    const beforeMs = this.#otherWorkMs;
    this.#otherWorkMs = HandshakeAccount.#measureOtherWork();
    return Math.max(BUDGET_MS, Math.min(Math.round(this.#otherWorkMs - beforeMs), MAX_HANDSHAKE_BUDGET_MS));
  }
}

/** The stream that TLS reads instead of the TCP socket. */
class MeteredSocket extends Duplex {
  readonly socket: Socket;
  readonly from: string;
  /** Set until the client's certificates have passed the filter. */
  handshake: HandshakeFilter | undefined;
  /** Undefined if the connection is exempt from throttling. */
  #account: Account | undefined;
  readonly #slicer = new RecordSlicer();
  #bytesLeft = HANDSHAKE_BYTES;
  #secured: TLSSocket | undefined;
  #unreadReplyBytes = 0;

  constructor(socket: Socket, unauthenticated: Account, handshake: HandshakeFilter) {
    super();
    this.handshake = handshake;
    this.socket = socket.setNoDelay();
    this.from = socket.remoteAddress ?? "";
    this.#account = unauthenticated;
    socket.on("data", (chunk: Buffer) => this.#forward(chunk));
    socket.on("end", () => this.push(null));
    socket.on("error", () => this.destroy()).on("close", () => this.destroy());
    this.on("resume", () => socket.resume());
  }

  /** Assigns the connection to its owner after the handshake. */
  chargeTo(account: Account | undefined, secured: TLSSocket): void {
    this.#secured = secured;
    this.#account = account;
    this.#bytesLeft = Infinity;
  }

  /** Reads synchronously, so that the time is charged before the next connection is considered. */
  resumeReading(): void {
    if (!this.destroyed) this.socket.resume().read();
  }

  #forward(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.destroyed;) {
      const account = this.#account;
      if (account?.hasTime === false) account.enqueue(this);
      if (account?.hasTime === false || this.isPaused()) {
        this.socket.pause().unshift(chunk.subarray(at));
        return;
      }
      const slice = this.#slicer.next(chunk, at);
      at += slice.length;
      const beganMs = performance.now();
      if (this.#admits(slice)) this.#pass(slice);
      else this.destroy();
      account?.spend(performance.now() - beganMs);
    }
  }

  #pass(slice: Buffer): void {
    // While the socket is full, HTTP/2 waits for its last write, so any new output comes from TLS itself.
    const secured = this.socket.writableLength > 0 ? this.#secured : undefined;
    const before = secured === undefined ? 0 : writesOf(secured).unsent;
    this.push(slice);
    if (secured === undefined) return;
    this.#unreadReplyBytes += Math.max(0, writesOf(secured).unsent - before);
    if (this.#unreadReplyBytes > UNREAD_REPLY_BYTES) this.destroy();
  }

  #admits(slice: Buffer): boolean {
    try {
      if (this.handshake?.inspect(slice) === true) this.handshake = undefined;
      return (this.#bytesLeft -= slice.length) >= 0;
    } catch (error) {
      this.emit("refused", error);
      return false;
    }
  }

  override _read(): void {
    // TLS signals backpressure through `pause` and `resume`.
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    this.socket.cork();
    // A failed write closes the socket, which closes this stream too.
    for (const [i, { chunk }] of chunks.entries())
      this.socket.write(chunk, i === chunks.length - 1 ? () => done() : undefined);
    this.socket.uncork();
    this.#account?.buffers.onWrite(this, this.writableLength);
  }

  override _final(done: () => void): void {
    this.socket.end(() => done());
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.socket.destroy();
    this.#account?.leave(this);
    this.#account?.buffers.forget(this);
    done(error);
  }
}

// oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- a throttled server runs TLS only over MeteredSockets
const meteredUnder = (socket: TLSSocket) => transportOf(socket) as MeteredSocket;

interface ReadRules {
  /** The current trust settings, read for each new connection. */
  readonly trusted: (socket: Socket) => Trust;
  /**
   * The owner to charge after the handshake, or undefined for no limit. All handshakes share one account. Accounts are
   * never removed, so owners must come from a bounded set.
   */
  readonly ownerOf: (socket: TLSSocket) => string | undefined;
  readonly onRefused: (remote: string | undefined, why: string) => void;
  /** Called when a connection is closed to free memory. */
  readonly onEnded?: (owner: string, why: string) => void;
}

/**
 * Call before adding "connection" listeners. Returns a function that reassigns an open connection to another owner.
 * Every secure context of the server must use `FILTERED_TLS` or `FILTERED_TLS_1_2`, or the handshake filter cannot read
 * what OpenSSL reads.
 */
export function throttleTlsReads(
  server: Server,
  { trusted, ownerOf, onRefused, onEnded }: ReadRules,
): (socket: TLSSocket, owner: string) => void {
  const listeners = server.listeners("connection") as ((socket: Duplex) => void)[];
  const openAccount = (owner: string) => new Account((why) => onEnded?.(owner, why));
  const unauthenticated = new HandshakeAccount((why) => onEnded?.("unauthenticated", why));
  const accounts = new Map<string | undefined, Account>();
  const charge = (socket: TLSSocket, owner: string | undefined): void => {
    if (owner !== undefined && !accounts.has(owner)) accounts.set(owner, openAccount(owner));
    meteredUnder(socket).chargeTo(accounts.get(owner), socket);
  };
  server.removeAllListeners("connection").on("connection", (socket) => {
    const metered = new MeteredSocket(socket, unauthenticated, new HandshakeFilter(trusted(socket)));
    metered.once("refused", ({ message }: Error) => onRefused(socket.remoteAddress, message));
    for (const listener of listeners) listener.call(server, metered);
  });
  /** With each peer's address, which a destroyed socket no longer has. */
  const guarded = new WeakMap<TLSSocket, string | undefined>();
  server.on("keylog", (line: Buffer, socket: TLSSocket) => {
    // This is the first event that exposes the TLS socket, and it precedes all application data.
    if (!guarded.has(socket)) {
      dropDataOnceDestroyed(socket);
      guarded.set(socket, socket.destroyed ? undefined : meteredUnder(socket).socket.remoteAddress);
    }
    if (!socket.destroyed) meteredUnder(socket).handshake?.onKeyLog(line);
  });
  server.on("tlsClientError", ({ code }: NodeJS.ErrnoException, socket: TLSSocket) => {
    // A missing or expired certificate passes the filter, and OpenSSL refuses it.
    const why: unknown = code === "ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE" ? code : socket.authorizationError;
    if (typeof why === "string") onRefused(guarded.get(socket), why);
  });
  server.prependListener("secureConnection", (socket: TLSSocket) => {
    if (socket.destroyed) return;
    const metered = meteredUnder(socket);
    charge(socket, ownerOf(socket));
    const { remoteAddress, remotePort } = metered.socket;
    Object.defineProperties(socket, { remoteAddress: { value: remoteAddress }, remotePort: { value: remotePort } });
    // Otherwise TLS would buffer all input after an error, and keep reading after close_notify.
    socket.on("error", () => metered.destroy()).on("end", () => metered.destroy());
  });
  server.on("unknownProtocol", (socket: TLSSocket) => socket.destroy());
  return charge;
}
