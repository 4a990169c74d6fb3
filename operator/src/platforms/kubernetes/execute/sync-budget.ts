import type { PlatformDeps } from "../deps.js";
import type { Writer } from "./writer.js";

/**
 * Total time for the writes that precede the actions, so that an unavailable webhook cannot starve the actions. Each
 * write still gets the minimum timeout.
 */
const SYNC_BUDGET_MS = 2_000;
const MIN_WRITE_TIMEOUT_MS = 100;

/** Returns a writer whose writes share SYNC_BUDGET_MS, starting now. */
export function withSyncBudget(writer: Writer, clock: PlatformDeps["clock"]): Writer {
  const endMs = clock.monotonicMs() + SYNC_BUDGET_MS;
  return writer.within(() => Math.max(MIN_WRITE_TIMEOUT_MS, endMs - clock.monotonicMs()));
}
