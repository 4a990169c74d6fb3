import type { Environment } from "@rhea/common";
import type { FrameWriter } from "./frame-writer.js";
import { FLAG, FRAME } from "./protocol.js";

export type Time = Pick<Environment, "clock" | "scheduler">;

const PAUSE_MS = 10;

/**
 * Go's client measures the line with a ping after every response, unless one is still unanswered. That doubles the packets of one call after another.
 * So a ping that comes right after the last answer waits a little.
 */
export class PingAnswers {
  readonly #frames: FrameWriter;
  readonly #time: Time;
  #answeredMs = -Infinity;
  #waiting: Buffer | undefined;
  #hasTimer = false;

  constructor(frames: FrameWriter, time: Time) {
    this.#frames = frames;
    this.#time = time;
  }

  onPing(payload: Buffer): void {
    // Only one waits.
    this.#answer();
    this.#waiting = Buffer.from(payload);
    if (this.#hasTimer) return;
    this.#hasTimer = this.#time.clock.monotonicMs() - this.#answeredMs < PAUSE_MS;
    if (this.#hasTimer) this.#time.scheduler.setTimer(PAUSE_MS, this.#onTimer);
    else this.#answer();
  }

  readonly #onTimer = (): void => {
    this.#hasTimer = false;
    this.#answer();
  };

  #answer(): void {
    if (this.#waiting === undefined) return;
    this.#frames.frame(FRAME.ping, FLAG.ack, 0, this.#waiting);
    this.#waiting = undefined;
    this.#answeredMs = this.#time.clock.monotonicMs();
  }
}
