/**
 * Multiplexes forwarded calls over one relay stream between two stores. Each call has its own flow-control window in
 * both directions, so a slow reader blocks no other call.
 */
import type { RpcStream, Scheduler } from "@rhea/common";
import type { RelayFrame, RelayFrames, RelayFramesInit, RelayOpen } from "@rhea/proto";

/**
 * Not negotiated. The receiver sends an update only after half of its own value, so a sender with a window below that
 * would stall, as could happen during an upgrade.
 */
const WINDOW_BYTES = 128 << 10;
/** A receiver widens a window by acknowledging more than it has consumed, which every version's sender accepts. */
const MAX_EXTRA_BYTES = (1 << 20) - WINDOW_BYTES;
/** The overhead that each frame adds to the window. */
const FRAME_BYTES = 64;
const MESSAGE_BYTES = 1 << 20;

type Reports = Pick<RelayFramesInit, "queueDelays" | "delayedRenewals">;
type Frame = { -readonly [Field in keyof RelayFrame]?: RelayFrame[Field] };

/** An upper bound for a call's opening frame. A token can be a thousand times as long as its request. */
export const bytesToOpen = ({ caller }: Pick<RelayOpen, "caller">): number =>
  160 + (caller === null ? 0 : 3 * (caller.token.length + caller.user.length));

/** Batches the frames of one event-loop iteration into one message. */
export class FrameSender {
  readonly #stream: RpcStream<RelayFrames, RelayFramesInit>;
  readonly #scheduler: Scheduler;
  #frames: Frame[] = [];
  #reports: Reports | undefined;
  #bytes = 0;

  constructor(stream: RpcStream<RelayFrames, RelayFramesInit>, scheduler: Scheduler) {
    this.#stream = stream;
    this.#scheduler = scheduler;
  }

  /**
   * The frame to fill in next for a call. The receiver processes `open`, `data` and `end` in this order. Pieces of
   * `data` are never joined or split, because the receiver takes each as one request or response chunk.
   */
  frameFor(call: number, data?: Uint8Array): Frame {
    if (this.#bytes >= MESSAGE_BYTES) this.flush();
    let frame = this.#frames.at(-1);
    if (frame === undefined) this.#scheduler.nextTurn(this.flush);
    if (frame?.call !== call || (data !== undefined && frame.data !== null))
      this.#frames.push((frame = { call, open: null, data: null, end: null, taken: 0 }));
    if (data !== undefined) frame.data = data;
    this.#bytes += FRAME_BYTES + (data?.length ?? 0);
    return frame;
  }

  open(call: number, open: RelayOpen): void {
    this.frameFor(call).open = open;
    this.#bytes += bytesToOpen(open);
  }

  /**
   * Adds to the next message. gRPC writes one message at a time, so a separate one would delay the frames. It replaces
   * a report that is still unsent.
   */
  report(reports: Reports): void {
    this.#reports = reports;
    if (this.#frames.length === 0) this.#scheduler.nextTurn(this.flush);
  }

  readonly flush = (): void => {
    const [frames, reports] = [this.#frames, this.#reports];
    [this.#frames, this.#reports, this.#bytes] = [[], undefined, 0];
    if (frames.length > 0 || reports !== undefined) this.#stream.send({ frames, ...reports });
  };
}

/** The bytes by which several calls may still widen their receive windows. */
export interface WindowBudget {
  freeBytes: number;
}

/** Flow control for one end of one call. */
export class FlowWindow {
  readonly call: number;
  readonly #sender: FrameSender;
  /**
   * Bytes sent for which no window update has arrived. Both ends count `FRAME_BYTES` per frame, and must agree on it.
   */
  #unconfirmed = 0;
  /**
   * Bytes received for which no window update (`taken` on the wire) was sent. One is due at half the window, so a
   * sender stays blocked only while this end is paused.
   */
  #unacknowledgedBytes = 0;
  #isPaused = false;
  #budget: WindowBudget | undefined;
  /** Taken from the budget until `close`, because credit cannot be revoked. */
  #extraBytes = 0;

  /** With a `budget`, the receive window grows by what is consumed, and so doubles in each round trip. */
  constructor(call: number, sender: FrameSender, budget?: WindowBudget) {
    this.#budget = budget;
    this.call = call;
    this.#sender = sender;
  }

  /** Returns false if the window is full. Wait until {@link FlowWindow.onWindowUpdate} returns true. */
  send(data: Uint8Array): boolean {
    this.#sender.frameFor(this.call, data);
    return (this.#unconfirmed += FRAME_BYTES + data.length) < WINDOW_BYTES;
  }

  /** Handles a window update. Returns true if it reopened a full window. */
  onWindowUpdate(bytes: number): boolean {
    const wasFull = this.#unconfirmed >= WINDOW_BYTES;
    return (this.#unconfirmed -= bytes) < WINDOW_BYTES && wasFull;
  }

  /** Records that received data was consumed. */
  onData({ length }: Uint8Array): void {
    this.#unacknowledgedBytes += FRAME_BYTES + length;
    this.pause(this.#isPaused);
  }

  /** While paused, no window updates are sent. */
  pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused || this.#unacknowledgedBytes < WINDOW_BYTES / 2) return;
    const frame = this.#sender.frameFor(this.call);
    const grownBytes = Math.min(
      this.#unacknowledgedBytes,
      MAX_EXTRA_BYTES - this.#extraBytes,
      this.#budget?.freeBytes ?? 0,
    );
    if (this.#budget !== undefined) this.#budget.freeBytes -= grownBytes;
    this.#extraBytes += grownBytes;
    frame.taken = (frame.taken ?? 0) + this.#unacknowledgedBytes + grownBytes;
    this.#unacknowledgedBytes = 0;
  }

  /** Returns what the window has taken from its budget. */
  close(): void {
    if (this.#budget !== undefined) this.#budget.freeBytes += this.#extraBytes;
    this.#budget = undefined;
  }
}
