import { BackupAgent, type AgentOptions } from "../agent/agent.js";

/** A backup agent that can be stopped and started again, as the cluster's role changes. */
export class Archiver {
  readonly #options: AgentOptions;
  readonly #failure = Promise.withResolvers<never>();
  #running: { readonly agent: BackupAgent; readonly abort: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(options: AgentOptions) {
    this.#options = options;
    options.signal.addEventListener("abort", () => this.#running?.abort.abort());
  }

  /** Undefined while it is stopped. */
  get agent(): BackupAgent | undefined {
    return this.#running?.agent;
  }

  /** Rejects when an agent's `run` does. */
  get failure(): Promise<never> {
    return this.#failure.promise;
  }

  /** Resolves once the options' signal has ended the running agent. */
  async ended(): Promise<void> {
    await this.#running?.ended;
  }

  /** Does nothing if it runs. */
  start(): BackupAgent {
    if (this.#running !== undefined) return this.#running.agent;
    const abort = new AbortController();
    if (this.#options.signal.aborted) abort.abort();
    const agent = new BackupAgent({ ...this.#options, signal: abort.signal });
    this.#running = { agent, abort, ended: agent.run().catch(this.#failure.reject) };
    return agent;
  }

  stop(): void {
    this.#running?.abort.abort();
    this.#running = undefined;
  }
}
