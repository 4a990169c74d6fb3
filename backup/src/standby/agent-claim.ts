/**
 * Decides whose settings count while two agents run. The record's compare-and-set stops a replaced agent's current
 * step, but its next one would read the record again and act on the old flags, for example by reopening a drill.
 */
import type { Clock } from "@rhea/common";
import type { AgentRecord } from "../repository/sites.js";

export class AgentClaim {
  readonly #clock: Clock;
  readonly #settings: string;
  #startedMs: number;
  #hasRead = false;

  /** `settings` is equal for agents that ask for the same role in the same location. */
  constructor(clock: Clock, settings: string) {
    this.#clock = clock;
    this.#settings = settings;
    this.#startedMs = Math.floor(clock.wallMs());
  }

  /** Whether any agent that started later has had other settings. */
  isSuperseded(recorded: AgentRecord | undefined): boolean {
    const { settings, sinceMs } = this.newest(recorded);
    return settings !== this.#settings || sinceMs > this.#startedMs;
  }

  /** The agent to name in a record that replaces one with `recorded`. */
  newest(recorded: AgentRecord | undefined): AgentRecord {
    const recordedMs = recorded?.startedMs ?? -Infinity;
    // At the first read, a start in the future is that of an earlier agent whose clock is ahead.
    if (!this.#hasRead && recordedMs >= this.#clock.wallMs()) this.#startedMs = recordedMs + 1;
    this.#hasRead = true;
    const [settings, startedMs] = [this.#settings, this.#startedMs];
    if (recorded !== undefined && recordedMs > startedMs) return recorded;
    return { settings, startedMs, sinceMs: recorded?.settings === settings ? recorded.sinceMs : startedMs };
  }
}
