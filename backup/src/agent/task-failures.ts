import { InvariantError, RheaError, type Environment, type ErrorCode } from "@rhea/common";

const LOG_INTERVAL_MS = 60_000;

const SUMMARIES: Partial<Record<ErrorCode, string>> = {
  DISK_FULL: "the destination is full",
  INVALID_CONFIG: "check the destination, its credentials and the encryption key (--encryption-key-file)",
  PERMISSION_DENIED: "the destination or the cluster denies access",
  UNAVAILABLE: "the destination or the cluster is unreachable",
  VERSION_UNSUPPORTED: "the stores or the backups are of an unsupported version",
};

/**
 * Anybody can read `/status`, and messages may name keys, keyspaces, buckets or roles. An error's `details.summary`
 * names none.
 */
export function publicSummary(error: RheaError): string {
  for (let each: unknown = error; each instanceof RheaError; each = each.cause) {
    const summary = each.details.summary;
    if (typeof summary === "string") return summary;
  }
  return SUMMARIES[error.code] ?? `${error.code}: see the agent's log`;
}

/** The agent's failing tasks. A lasting failure is logged once a minute. */
export class TaskFailures {
  readonly #env: Pick<Environment, "clock" | "logger">;
  readonly #signal: AbortSignal;
  readonly #failures = new Map<string, { message: string; loggedMs: number }>();

  constructor(env: Pick<Environment, "clock" | "logger">, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** Empty if nothing is failing. The full errors are only in the log. */
  get summary(): string {
    return [...this.#failures.values()].map(({ message }) => message).join("; ");
  }

  /** Runs `work`, and returns whether it succeeded. Throws only InvariantError. */
  async attempt(task: string, work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      if (this.#failures.delete(task)) this.#env.logger.log("info", `${task} works again`);
      return true;
    } catch (thrown) {
      if (thrown instanceof InvariantError) throw thrown;
      if (!this.#signal.aborted) this.#record(task, RheaError.from(thrown));
      return false;
    }
  }

  /** Forgets the failure of a task that is no longer needed. */
  clear(task: string): void {
    this.#failures.delete(task);
  }

  #record(task: string, error: RheaError): void {
    const nowMs = this.#env.clock.monotonicMs();
    const message = `${task} failed: ${error.message}`;
    const loggedMs = this.#failures.get(task)?.loggedMs ?? -Infinity;
    const isDue = nowMs - loggedMs >= LOG_INTERVAL_MS;
    if (isDue) this.#env.logger.log("error", message, { code: error.code });
    this.#failures.set(task, {
      message: `${task} failed: ${publicSummary(error)}`,
      loggedMs: isDue ? nowMs : loggedMs,
    });
  }
}
