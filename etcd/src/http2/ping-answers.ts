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
  #isDue = false;

  constructor(frames: FrameWriter, time: Time) {
    this.#frames = frames;
    this.#time = time;
  }

  onPing(payload: Buffer): void {
    this.#answer();
    this.#waiting = Buffer.from(payload);
    if (this.#isDue) return;
    this.#isDue = this.#time.clock.monotonicMs() - this.#answeredMs < PAUSE_MS;
    if (this.#isDue) this.#time.scheduler.setTimer(PAUSE_MS, this.#onDue);
    else this.#answer();
  }

  readonly #onDue = (): void => {
    this.#isDue = false;
    this.#answer();
  };

  #answer(): void {
    if (this.#waiting === undefined) return;
    this.#frames.frame(FRAME.ping, FLAG.ack, 0, this.#waiting);
    this.#waiting = undefined;
    this.#answeredMs = this.#time.clock.monotonicMs();
  }
}
