import { RheaError, type Environment } from "@rhea/common";

const LOG_INTERVAL_MS = 60_000;

/** The agent's failing tasks. A lasting failure is logged once a minute. */
export class TaskFailures {
  readonly #env: Pick<Environment, "clock" | "logger">;
  readonly #signal: AbortSignal;
  readonly #failures = new Map<string, { message: string; loggedMs: number }>();

  constructor(env: Pick<Environment, "clock" | "logger">, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** Empty if nothing is failing. */
  get summary(): string {
    return [...this.#failures.values()].map(({ message }) => message).join("; ");
  }

  /** Runs `work`, and returns whether it succeeded. Never throws. */
  async attempt(task: string, work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      if (this.#failures.delete(task)) this.#env.logger.log("info", `${task} works again`);
      return true;
    } catch (thrown) {
      if (!this.#signal.aborted) this.#record(task, RheaError.from(thrown));
      return false;
    }
  }

  #record(task: string, error: RheaError): void {
    const nowMs = this.#env.clock.monotonicMs();
    const message = `${task} failed: ${error.message}`;
    const loggedMs = this.#failures.get(task)?.loggedMs ?? -Infinity;
    const isDue = nowMs - loggedMs >= LOG_INTERVAL_MS;
    if (isDue) this.#env.logger.log("error", message, { code: error.code });
    this.#failures.set(task, { message, loggedMs: isDue ? nowMs : loggedMs });
  }
}
