import type { Environment, TimerHandle } from "@rhea/common";
import type { FrameWriter } from "./frame-writer.js";
import { FLAG, FRAME } from "./protocol.js";

export type Time = Pick<Environment, "clock" | "scheduler">;

/** The payload with which grpc-go estimates the bandwidth-delay product. No timeout depends on its acknowledgement. */
const BDP_PING = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7);
const BDP_DELAY_MS = 2_000;
/** From about this much data per ping, the client enlarges its window, so it needs the acknowledgement at once. */
const BDP_BYTES = 32 << 10;

/**
 * Go's client sends a ping after every response unless one is unacknowledged, which doubles the packets of small calls.
 * Delaying the acknowledgement saves most of them.
 */
export class PingAcks {
  readonly #frames: FrameWriter;
  readonly #time: Time;
  /** Since the last acknowledgement of a BDP ping. */
  #sentBytes = 0;
  /** Runs while a BDP ping is unacknowledged. */
  #timer: TimerHandle | undefined;

  constructor(frames: FrameWriter, time: Time) {
    this.#frames = frames;
    this.#time = time;
  }

  onPing(payload: Buffer): void {
    this.#acknowledgeDelayed();
    if (payload.equals(BDP_PING)) this.#timer = this.#time.scheduler.setTimer(BDP_DELAY_MS, this.#acknowledgeDelayed);
    else this.#frames.frame(FRAME.ping, FLAG.ack, 0, Buffer.from(payload));
    this.onSent(0);
  }

  onSent(bytes: number): void {
    if ((this.#sentBytes += bytes) >= BDP_BYTES) this.#acknowledgeDelayed();
  }

  readonly #acknowledgeDelayed = (): void => {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
    this.#sentBytes = 0;
    this.#frames.frame(FRAME.ping, FLAG.ack, 0, BDP_PING);
  };
}
