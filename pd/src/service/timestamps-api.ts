/** Timestamps through the API. */
import { RheaError } from "@rhea/common";
import type { TimestampRange } from "../timestamps/index.js";
import type { Coordinator } from "./coordinator.js";
import { requireBootstrapped } from "./regions-api.js";

/** So long a new leader waits for a first store. Longer than stores take to leave a leader that hangs. */
const STORE_WAIT_MS = 5_000;

/** An empty PD, or one on an old copy of its records, learns only from a store how far timestamps have come: so one is heard first. */
export function takeTimestamps(pd: Coordinator, count: number, isWanted: () => boolean): Promise<TimestampRange> {
  requireBootstrapped(pd);
  if (pd.sessions.size === 0 && pd.nowMs() - pd.timestamps.sinceMs < STORE_WAIT_MS)
    throw new RheaError("SERVER_BUSY", `PD's new leader waits up to ${STORE_WAIT_MS} ms to hear from a store: retry`);
  return pd.timestamps.take(count, isWanted);
}
