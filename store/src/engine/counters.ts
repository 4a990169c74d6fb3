import type { ErrorCode } from "@rhea/common";

/** What the engine counts for metrics, since the start. */
export class EngineCounters {
  entriesApplied = 0;
  commandsApplied = 0;
  readsServed = 0;
  clientStreams = 0;
  /** Answers that were errors, by code. */
  readonly errors = new Map<ErrorCode, number>();

  countError(code: ErrorCode): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }
}
