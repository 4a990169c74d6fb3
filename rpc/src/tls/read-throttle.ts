/**
 * Stands between a TLS port's sockets and TLS itself. Left alone, Node reads 2 MiB of every connection in one turn of the event loop, whatever that costs:
 * seconds, for handshakes, one-byte records or tiny frames. Here bytes are handed on in slices, and timed. Whose time is used up is read in a later turn.
 */
import type { Server, Socket } from "node:net";
import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { CertificateScreen, type Trust } from "./handshake-filter.js";
import { KeptBuffers } from "./retained-buffers.js";
import { RecordCutter } from "./record-slicer.js";
import { writesOf } from "../grpc/keepalive-monitor.js";

/** Ms of a turn for all connections of one owner, and the most that is carried into later turns. */
const TURN_MS = 4;
const DEBT_MS = 32;
const HANDSHAKE_BYTES = 64 << 10;
/** What TLS may have to answer by itself, such as requests for a new key, to a peer that is not reading. HTTP/2 knows nothing of it. */
const UNREAD_REPLY_BYTES = 64 << 10;

/** The time and the buffers of one owner. */
class Account {
  #spentMs = 0;
  #isScheduled = false;
  /** Connections with unread bytes, in order, by address. Addresses take turns: all strangers share one account, and none may keep the others waiting. */
  readonly #lines = new Map<string, Set<MeteredSocket>>();
  readonly buffers: KeptBuffers;

  constructor(onEnded: (why: string) => void) {
    this.buffers = new KeptBuffers(nodeClock, nodeScheduler, onEnded);
  }

  get hasTime(): boolean {
    return this.#spentMs < TURN_MS;
  }

  /** Little times add up over many turns, which saves a callback in each. */
  spend(ms: number): void {
    this.#spentMs = Math.min(this.#spentMs + ms, DEBT_MS);
    if (this.#isScheduled || this.#spentMs < TURN_MS / 2) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.spend(-Math.min(this.#spentMs, TURN_MS));
      // An address that is put back comes up again, after the others.
      for (const [address, line] of this.#lines) {
        const [socket] = line;
        if (!this.hasTime || socket === undefined) return;
        line.delete(socket);
        this.#lines.delete(address);
        if (line.size > 0) this.#lines.set(address, line);
        socket.readOn();
      }
    });
  }

  lineUp(socket: MeteredSocket): void {
    this.#lines.set(socket.from, (this.#lines.get(socket.from) ?? new Set()).add(socket));
  }

  leave(socket: MeteredSocket): void {
    const line = this.#lines.get(socket.from);
    if (line?.delete(socket) === true && line.size === 0) this.#lines.delete(socket.from);
  }
}

/** What TLS gets in the place of a socket. */
class MeteredSocket extends Duplex {
  readonly socket: Socket;
  readonly from: string;
  /** Until the client's certificates have passed. */
  screen: CertificateScreen | undefined;
  /** Undefined: it never waits. */
  #account: Account | undefined;
  readonly #cutter = new RecordCutter();
  #bytesLeft = HANDSHAKE_BYTES;
  #secured: TLSSocket | undefined;
  #unreadReplyBytes = 0;

  constructor(socket: Socket, strangers: Account, screen: CertificateScreen) {
    super();
    this.screen = screen;
    this.socket = socket.setNoDelay();
    this.from = socket.remoteAddress ?? "";
    this.#account = strangers;
    socket.on("data", (chunk: Buffer) => this.#handOn(chunk));
    socket.on("end", () => this.push(null));
    socket.on("error", () => this.destroy()).on("close", () => this.destroy());
    this.on("resume", () => socket.resume());
  }

  /** The handshake has shown whose it is. */
  chargeTo(account: Account | undefined, secured: TLSSocket): void {
    this.#secured = secured;
    this.#account = account;
    this.#bytesLeft = Infinity;
  }

  /** Reads what has waited at once, so that the next in line knows what time is left. */
  readOn(): void {
    if (!this.destroyed) this.socket.resume().read();
  }

  #handOn(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.destroyed;) {
      const account = this.#account;
      if (account?.hasTime === false) account.lineUp(this);
      if (account?.hasTime === false || this.isPaused()) {
        this.socket.pause().unshift(chunk.subarray(at));
        return;
      }
      const slice = this.#cutter.cut(chunk, at);
      at += slice.length;
      const beganMs = performance.now();
      if (this.#admits(slice)) this.#pass(slice);
      else this.destroy();
      account?.spend(performance.now() - beganMs);
    }
  }

  #pass(slice: Buffer): void {
    // While the socket is full HTTP/2 waits for its last write, so whatever is added now is TLS's own.
    const secured = this.socket.writableLength > 0 ? this.#secured : undefined;
    const before = secured === undefined ? 0 : writesOf(secured).unsent;
    this.push(slice);
    if (secured === undefined) return;
    this.#unreadReplyBytes += Math.max(0, writesOf(secured).unsent - before);
    if (this.#unreadReplyBytes > UNREAD_REPLY_BYTES) this.destroy();
  }

  #admits(slice: Buffer): boolean {
    try {
      if (this.screen?.isPassedWith(slice) === true) this.screen = undefined;
      return (this.#bytesLeft -= slice.length) >= 0;
    } catch (error) {
      this.emit("refused", error);
      return false;
    }
  }

  override _read(): void {
    // TLS says by `pause` and `resume` whether it wants more.
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    this.socket.cork();
    // A failed write closes the socket, and this with it.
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

/** Node does not tell what a TLS socket stands on. Every test with TLS fails if that moves. */
function meteredUnder(socket: TLSSocket): MeteredSocket {
  return (socket as unknown as { _handle: { _parentWrap: { stream: MeteredSocket } } })._handle._parentWrap.stream;
}

/**
 * A certificate with a garbled extension makes Node destroy the socket, while OpenSSL goes on with the handshake. At the first data after that, Node throws
 * where nobody can catch it.
 */
function dropDataOnceDestroyed(socket: TLSSocket): void {
  const handle = (socket as unknown as { _handle: { onread: (bytes: unknown) => unknown } | null })._handle;
  if (handle === null) return;
  const { onread } = handle;
  handle.onread = (bytes) => (socket.destroyed ? undefined : onread.call(handle, bytes));
}

interface ReadRules {
  /** What certificates must pass at this moment. */
  readonly trusted: (socket: Socket) => Trust;
  /** Whose time a connection takes after its handshake; undefined: no limit. All handshakes share one owner's. */
  readonly ownerOf: (socket: TLSSocket) => string | undefined;
  readonly onRefused: (remote: string | undefined, why: string) => void;
  /** Told when a connection is ended to free memory. */
  readonly onEnded?: (owner: string, why: string) => void;
}

/** Call it before adding listeners for "connection". Returns what gives an open connection another owner. */
export function throttleTlsReads(
  server: Server,
  { trusted, ownerOf, onRefused, onEnded }: ReadRules,
): (socket: TLSSocket, owner: string) => void {
  const listeners = server.listeners("connection") as ((socket: Duplex) => void)[];
  const openAccount = (owner: string) => new Account((why) => onEnded?.(owner, why));
  const strangers = openAccount("strangers");
  const accounts = new Map<string | undefined, Account>();
  const charge = (socket: TLSSocket, owner: string | undefined): void => {
    if (owner !== undefined && !accounts.has(owner)) accounts.set(owner, openAccount(owner));
    meteredUnder(socket).chargeTo(accounts.get(owner), socket);
  };
  server.removeAllListeners("connection").on("connection", (socket) => {
    const metered = new MeteredSocket(socket, strangers, new CertificateScreen(trusted(socket)));
    metered.once("refused", ({ message }: Error) => onRefused(socket.remoteAddress, message));
    for (const listener of listeners) listener.call(server, metered);
  });
  const guarded = new WeakSet<TLSSocket>();
  server.on("keylog", (line: Buffer, socket: TLSSocket) => {
    // No data come without a key, and Node shows the socket no sooner.
    if (!guarded.has(socket)) dropDataOnceDestroyed(socket);
    guarded.add(socket);
    if (!socket.destroyed) meteredUnder(socket).screen?.onKeyLog(line);
  });
  server.prependListener("secureConnection", (socket: TLSSocket) => {
    if (socket.destroyed) return;
    const metered = meteredUnder(socket);
    charge(socket, ownerOf(socket));
    const { remoteAddress, remotePort } = metered.socket;
    Object.defineProperties(socket, { remoteAddress: { value: remoteAddress }, remotePort: { value: remotePort } });
    // After an error TLS would keep all that still comes, and after the peer's goodbye read it for ever.
    socket.on("error", () => metered.destroy()).on("end", () => metered.destroy());
  });
  server.on("unknownProtocol", (socket: TLSSocket) => socket.destroy());
  return charge;
}
