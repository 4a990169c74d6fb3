/**
 * Tracks and renews the lease of an acquired `Lock` or of a key that is kept alive, until it is released or lost. An
 * ended lease never resumes.
 */
import { RheaError, type Clock, type Scheduler, type TimerHandle } from "@rhea/common";

/** The share of a lease that the holder relies on. The rest covers clock drift and late timers. */
export const TRUSTED_RATIO = 0.95;
/** Delay before a failed renewal is retried. */
const RETRY_MS = 25;

export interface HeldLeaseOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** What is held, for messages. */
  readonly name: () => string;
  readonly lostCode: "LOCK_LOST" | "KEY_LOST";
  readonly leaseMs: number;
  /** Between renewals; undefined: there are none. */
  readonly intervalMs: number | undefined;
  /** Whether the store has renewed the lease. */
  readonly renew: (timeoutMs: number) => Promise<boolean>;
  /** What it means if the store has not, for messages. */
  readonly refusal?: string;
  /** Called once; with an error if the lease was lost. */
  readonly onEnd: (lost: RheaError | undefined) => void;
}

export class HeldLease {
  readonly #options: HeldLeaseOptions;
  /** Monotonic ms. Invariant: the lease ends later than this at the stores. */
  #untilMs = 0;
  #state: "held" | "released" | RheaError = "held";
  /** Created lazily: most short holds have no listener. */
  #abort: AbortController | undefined;
  #deadline: TimerHandle | undefined;
  #renewal: TimerHandle | undefined;
  /** Why the last renewal failed, if it did. */
  #failure: RheaError | undefined;

  /**
   * `requestedMs` is a monotonic time before the request was first sent, because a deduplicated response can be of any
   * age.
   */
  constructor(options: HeldLeaseOptions, requestedMs: number) {
    this.#options = options;
    this.#extend(requestedMs);
  }

  /** Reads the clock, because timers have not fired yet after a process pause. */
  isHeld(): boolean {
    if (this.#state === "held" && this.#options.clock.monotonicMs() >= this.#untilMs) this.#expire();
    return this.#state === "held";
  }

  /** How much longer the holder may rely on the lease. */
  get remainingMs(): number {
    return Math.max(0, Math.floor(this.#untilMs - this.#options.clock.monotonicMs()));
  }

  /** Why it was lost, if it was. */
  get lost(): RheaError | undefined {
    return this.#state instanceof RheaError ? this.#state : undefined;
  }

  get signal(): AbortSignal {
    const isHeld = this.isHeld();
    this.#abort ??= new AbortController();
    if (!isHeld) this.#signalEnd(this.#abort);
    return this.#abort.signal;
  }

  /** Runs `onEnd` and the signal's listeners synchronously. It leaves `remainingMs` running, for `Lock.detach`. */
  release(): void {
    this.#end("released");
  }

  /** Ends the lease as lost. `why` completes the error message. */
  lose(why: string): void {
    const message = `${this.#options.name()} is lost: ${why}`;
    this.#end(new RheaError(this.#options.lostCode, message, { cause: this.#failure }));
  }

  #expire(): void {
    const { leaseMs, intervalMs } = this.#options;
    const why =
      intervalMs === undefined ? "is over; use a longer one, or leave the watchdog on" : "was not renewed in time";
    this.lose(`its lease of ${leaseMs} ms ${why}`);
  }

  #end(state: "released" | RheaError): void {
    if (this.#state !== "held") return;
    this.#state = state;
    this.#deadline?.cancel();
    this.#renewal?.cancel();
    if (this.#abort !== undefined) this.#signalEnd(this.#abort);
    this.#options.onEnd(this.lost);
  }

  #signalEnd(abort: AbortController): void {
    if (abort.signal.aborted) return;
    abort.abort(this.lost ?? new RheaError("CANCELLED", `${this.#options.name()} was released`));
  }

  #extend(requestedMs: number): void {
    const { leaseMs, intervalMs } = this.#options;
    this.#untilMs = requestedMs + leaseMs * TRUSTED_RATIO;
    this.#failure = undefined;
    this.#deadline?.cancel();
    this.#deadline = this.#at(this.#untilMs, () => this.#expire());
    if (intervalMs !== undefined) this.#renewal = this.#at(requestedMs + intervalMs, () => this.#renew());
  }

  #renew(): void {
    const { clock, renew } = this.#options;
    const requestedMs = clock.monotonicMs();
    if (!this.isHeld()) return;
    renew(this.#untilMs - requestedMs).then(
      (isRenewed) => {
        if (!this.isHeld()) return;
        if (isRenewed) this.#extend(requestedMs);
        else this.lose(this.#options.refusal ?? "the cluster refused to renew its lease");
      },
      (error: unknown) => {
        this.#failure = RheaError.from(error);
        if (this.isHeld()) this.#renewal = this.#at(clock.monotonicMs() + RETRY_MS, () => this.#renew());
      },
    );
  }

  #at(monotonicMs: number, run: () => void): TimerHandle {
    const { clock, scheduler } = this.#options;
    // Whole ms: Node keeps a list of timers for each delay.
    return scheduler.setTimer(Math.max(0, Math.floor(monotonicMs - clock.monotonicMs())), run);
  }
}
