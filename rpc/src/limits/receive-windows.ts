/**
 * Sizes the HTTP/2 receive windows of the gRPC server's connections. A window is what a caller may send in one round
 * trip, and also what a paused call buffers. It therefore follows the caller's upload rate, within a memory budget.
 *
 * Node can only set one window for all streams of a connection, and replenishes the connection's own window even for
 * paused streams. Their backlog is therefore measured, and closes the window again.
 */
import type { Http2Session, Http2Stream } from "node:http2";
import { TransientSet } from "@rhea/common";
import { ALL_BYTES, OWNER_BYTES, TICK_MS } from "./call-flow.js";

/** HTTP/2's initial window, which needs no budget. */
const DEFAULT_BYTES = 65_535;
const MAX_BYTES = 4 << 20;
/** The fixed window of peers, whose heartbeats must not wait behind a large entry. */
const MEMBER_BYTES = 8 << 20;
/** More than a paused stream buffers with the default window, including Node's own read-ahead. */
const STREAM_BUFFER_BYTES = 192 << 10;
/** A window holds at most this much of the caller's traffic, because pings wait behind it on a slow link. */
const QUEUE_MS = 1_000;
/** A paused stream has no event for new data, so its backlog is polled while the window is wide. */
const POLL_MS = 10;
/** The part of a connection's demand that is left after an idle tick. */
const DECAY_RATIO = 3 / 4;

/** The windows of one owner, or of all. */
class Budget {
  /** Those that want more than the default, or still hold more. They get equal shares. */
  readonly windows = new Set<ReceiveWindow>();
  usedBytes = 0;
  readonly #limitBytes: number;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The largest size for a window that has `reservedBytes` already. */
  allowance(reservedBytes: number): number {
    return Math.min(this.#limitBytes / this.windows.size, this.#limitBytes - this.usedBytes + reservedBytes);
  }
}

/** The connections of one server. */
export class ReceiveWindows {
  readonly #windows = new WeakMap<Http2Session, ReceiveWindow>();
  readonly #all = new Budget(ALL_BYTES);
  readonly #owners = new Map<string, { readonly budget: Budget; connections: number }>();
  readonly #timer = setInterval(() => this.tick(), TICK_MS).unref();
  readonly #onEnded: (owner: string, why: string) => void;

  /** `onEnded` reports each connection that is closed. */
  constructor(onEnded: (owner: string, why: string) => void) {
    this.#onEnded = onEnded;
  }

  /** Must see every stream before its first data, even one that is never served. */
  track(stream: Http2Stream): void {
    const { session } = stream;
    if (session === undefined) return;
    const window = this.#windows.get(session) ?? new ReceiveWindow(session);
    this.#windows.set(session, window);
    window.track(stream);
  }

  /** Lets the window grow with what is read of an authorized call from `owner`. The stream must have its reader. */
  markAuthenticated(stream: Http2Stream, owner: string): void {
    const { session } = stream;
    const window = session && this.#windows.get(session);
    if (session === undefined || window === undefined) return;
    stream.on("data", (chunk: Buffer) => {
      // A call whose reader is behind has no use for a larger window.
      if (!stream.isPaused() && backlogOf(stream) === 0) window.countRead(chunk.length);
    });
    if (window.state !== "unauthenticated") return;
    const account = this.#owners.get(owner) ?? { budget: new Budget(OWNER_BYTES), connections: 0 };
    this.#owners.set(owner, account);
    account.connections++;
    session.once("close", () => {
      window.release();
      if (--account.connections === 0) this.#owners.delete(owner);
    });
    window.start([account.budget, this.#all], () => {
      session.destroy();
      this.#onEnded(owner, "it ignores flow control");
    });
  }

  /** Gives a peer's connection its fixed window, outside the budgets. */
  markMember(session: Http2Session): void {
    const window = this.#windows.get(session);
    if (window === undefined || window.state === "fixed") return;
    window.release();
    session.settings({ initialWindowSize: MEMBER_BYTES });
    session.setLocalWindowSize(MEMBER_BYTES);
  }

  /** Shrinks the windows that are idle or above their share. Runs twice a second. */
  tick(): void {
    for (const window of this.#all.windows) window.tick();
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

class ReceiveWindow {
  state: "unauthenticated" | "adaptive" | "fixed" = "unauthenticated";
  readonly #session: Http2Session;
  readonly #streams = new TransientSet<Http2Stream>();
  #isPollScheduled = false;
  #budgets: readonly Budget[] = [];
  #onOverrun: (() => void) | undefined;
  /** The stream window that was last announced. */
  #bytes = DEFAULT_BYTES;
  /** The connection's window, which never shrinks. Invariant: at least `#bytes`. */
  #connectionBytes = DEFAULT_BYTES;
  #unacknowledgedSettings = 0;
  /** The backlog when the wait for the next acknowledgement began. */
  #baseBacklogBytes = 0;
  #reservedBytes = 0;
  #demandBytes = 0;
  /** Received since `#sinceMs`, which is less than a tick ago. */
  #receivedBytes = 0;
  #sinceMs = -Infinity;

  constructor(session: Http2Session) {
    this.#session = session;
  }

  track(stream: Http2Stream): void {
    this.#streams.add(stream);
    stream.on("pause", () => this.#schedulePoll()).once("close", () => this.#streams.delete(stream));
    this.#schedulePoll();
  }

  start(budgets: readonly Budget[], onOverrun: () => void): void {
    this.state = "adaptive";
    this.#budgets = budgets;
    this.#onOverrun = onOverrun;
  }

  /** Leaves the budgets for good. */
  release(): void {
    this.state = "fixed";
    this.#reserve(0);
    for (const { windows } of this.#budgets) windows.delete(this);
  }

  tick(): void {
    this.#demandBytes *= DECAY_RATIO;
    this.#adjust();
  }

  countRead(bytes: number): void {
    const nowMs = performance.now();
    if (nowMs - this.#sinceMs >= TICK_MS) [this.#sinceMs, this.#receivedBytes] = [nowMs, 0];
    this.#receivedBytes += bytes;
    const rateBytes = (this.#receivedBytes * QUEUE_MS) / TICK_MS;
    const wantedBytes = windowWithin(this.#demandBytes);
    // The cap leaves room for decay, so that a steady upload keeps the largest window.
    this.#demandBytes = Math.min(Math.max(this.#demandBytes, rateBytes), 2 * MAX_BYTES);
    if (windowWithin(this.#demandBytes) > Math.max(wantedBytes, this.#bytes)) this.#adjust();
  }

  #schedulePoll(): void {
    if (this.#isPollScheduled || (this.#bytes === DEFAULT_BYTES && this.#unacknowledgedSettings === 0)) return;
    this.#isPollScheduled = true;
    setTimeout(() => {
      this.#isPollScheduled = false;
      this.#adjust();
    }, POLL_MS).unref();
  }

  #adjust(isAcknowledgement = false): void {
    if (this.state !== "adaptive" || this.#session.destroyed) return;
    const unread = [...this.#streams].filter((stream) => stream.readableFlowing !== true || stream.readableLength > 0);
    const backlogBytes = unread.reduce((sum, stream) => sum + backlogOf(stream), 0);
    if (isAcknowledgement || this.#unacknowledgedSettings === 0) this.#baseBacklogBytes = backlogBytes;
    // Node enforces a window only once it is acknowledged. However slow a caller is, it can send only one connection
    // window before that, because further credit follows the settings. The rest is a margin for coalesced chunks.
    if (backlogBytes - this.#baseBacklogBytes > 2 * this.#connectionBytes + unread.length * DEFAULT_BYTES) {
      this.release();
      this.#onOverrun?.();
      return;
    }
    for (const { windows } of this.#budgets) windows.add(this);
    const allowances = this.#budgets.map((budget) => budget.allowance(this.#reservedBytes));
    const bytes = backlogBytes > this.#bytes ? DEFAULT_BYTES : windowWithin(Math.min(this.#demandBytes, ...allowances));
    // Growing waits for the acknowledgement, because Node closes a connection with ten outstanding.
    if (bytes < this.#bytes || (bytes > this.#bytes && this.#unacknowledgedSettings === 0)) this.#announce(bytes);
    // The caller may use a larger window until it has acknowledged the smaller one.
    const formerBytes = this.#unacknowledgedSettings > 0 ? this.#reservedBytes : 0;
    this.#reserve(Math.max(this.#bytes > DEFAULT_BYTES ? this.#bytes : 0, formerBytes, backlogBytes));
    if (this.#reservedBytes === 0 && windowWithin(this.#demandBytes) === DEFAULT_BYTES)
      for (const { windows } of this.#budgets) windows.delete(this);
    if (unread.length > 0) this.#schedulePoll();
  }

  #announce(bytes: number): void {
    this.#bytes = bytes;
    this.#unacknowledgedSettings++;
    this.#session.settings({ initialWindowSize: bytes }, () => {
      this.#unacknowledgedSettings--;
      this.#adjust(true);
    });
    if (bytes <= this.#connectionBytes) return;
    this.#connectionBytes = bytes;
    this.#session.setLocalWindowSize(bytes);
  }

  #reserve(bytes: number): void {
    for (const budget of this.#budgets) budget.usedBytes += bytes - this.#reservedBytes;
    this.#reservedBytes = bytes;
  }
}

function backlogOf(stream: Http2Stream): number {
  return Math.max(0, stream.readableLength - STREAM_BUFFER_BYTES);
}

/** Rounds down to a power of two, so that a window seldom changes. */
function windowWithin(bytes: number): number {
  return bytes < 2 * (DEFAULT_BYTES + 1) ? DEFAULT_BYTES : Math.min(2 ** Math.floor(Math.log2(bytes)), MAX_BYTES);
}
