/** The stream of timestamps to one PD member, with one request on it at a time. */
import { RheaError, type RpcChannel, type RpcStream, type Scheduler } from "@rhea/common";
import { PdMethods, type TimestampsRequestInit, type TimestampsResponse } from "@rhea/proto";

export class TimestampStream {
  readonly #channel: RpcChannel;
  readonly #scheduler: Scheduler;
  readonly #stream: RpcStream<TimestampsResponse, TimestampsRequestInit>;
  #settle: ((outcome: TimestampsResponse | RheaError) => void) | undefined;
  #isOpen = true;

  constructor(channel: RpcChannel, scheduler: Scheduler) {
    this.#channel = channel;
    this.#scheduler = scheduler;
    this.#stream = channel.stream(PdMethods.Timestamps);
    this.#stream.listen({
      onMessage: (response) => this.#settle?.(response),
      onClose: (error) =>
        this.close(RheaError.from(error ?? new RheaError("UNAVAILABLE", `${channel.address} ended the stream`))),
    });
  }

  isOpenOn(channel: RpcChannel): boolean {
    return this.#isOpen && channel === this.#channel;
  }

  /**
   * A timeout closes the stream. Otherwise a late response would be taken for the next request's, and give it a stale
   * timestamp.
   */
  request(request: TimestampsRequestInit, timeoutMs: number): Promise<TimestampsResponse> {
    return new Promise((resolve, reject) => {
      const timer = this.#scheduler.setTimer(timeoutMs, () =>
        this.close(new RheaError("DEADLINE_EXCEEDED", `${this.#channel.address} gave no answer in ${timeoutMs} ms`)),
      );
      this.#settle = (outcome) => {
        this.#settle = undefined;
        timer.cancel();
        if (outcome instanceof RheaError) reject(outcome);
        else resolve(outcome);
      };
      this.#stream.send(request);
    });
  }

  /** The open request fails with `why`. */
  close(why: RheaError): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#stream.close(why);
    this.#settle?.(why);
  }
}
