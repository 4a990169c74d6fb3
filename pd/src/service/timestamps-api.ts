/** Handlers of the timestamp oracle's RPCs. */
import { RheaError } from "@rhea/common";
import {
  NOT_CHECKED,
  NOT_PRIMARY,
  PrimaryCheck,
  STANDBY_GATE,
  TIMESTAMP_LIMITS,
  type RaiseTimestampsRequest,
  type RaiseTimestampsResponseInit,
} from "@rhea/proto";
import type { TimestampRange } from "../timestamps/index.js";
import type { Coordinator } from "./coordinator.js";
import { requireBootstrapped } from "./regions-api.js";

/** How long a new leader waits for a first store. Longer than stores take to leave a leader that hangs. */
const STORE_WAIT_MS = 5_000;

/**
 * A new leader throws SERVER_BUSY while no store is connected, for up to `STORE_WAIT_MS`: if PD's metadata is lost or
 * stale, only the stores know the upper bound of issued timestamps.
 */
export function takeTimestamps(pd: Coordinator, count: number, isWanted: () => boolean): Promise<TimestampRange> {
  requireBootstrapped(pd);
  if (pd.restoreGate.state.restore?.backup === STANDBY_GATE) throw new RheaError("SERVER_BUSY", NOT_PRIMARY);
  if (pd.restoreGate.state.restore !== null)
    throw new RheaError(
      "SERVER_BUSY",
      "the cluster is being restored from a backup, or waits for a restore: see its status, and retry later",
    );
  if (pd.sessions.primaryCheck === PrimaryCheck.CHECK_PENDING) throw new RheaError("SERVER_BUSY", NOT_CHECKED);
  if (pd.sessions.size === 0 && pd.restoreGate.hasStandby)
    throw new RheaError("SERVER_BUSY", "a cluster with a standby issues no timestamps until a store is up: retry");
  if (pd.sessions.size === 0 && pd.nowMs() - pd.timestamps.sinceMs < STORE_WAIT_MS)
    throw new RheaError("SERVER_BUSY", `PD's new leader waits up to ${STORE_WAIT_MS} ms to hear from a store: retry`);
  return pd.timestamps.take(count, isWanted);
}

/** Durable when it resolves. Stores receive it too, so the floor survives a loss of PD's metadata. */
export async function raiseTimestamps(
  pd: Coordinator,
  { physicalMs }: RaiseTimestampsRequest,
): Promise<RaiseTimestampsResponseInit> {
  // A raise cannot be undone, so it must leave headroom for later timestamps.
  const maxMs = Math.floor(TIMESTAMP_LIMITS.physicalMs / 2);
  if (physicalMs > maxMs)
    throw new RheaError("INVALID_ARGUMENT", `raiseTimestamps: ${physicalMs} given, expected Unix ms up to ${maxMs}`);
  await pd.timestamps.skipTo(physicalMs);
  pd.sessions.broadcastTimestampsEnd(physicalMs);
  return {};
}
