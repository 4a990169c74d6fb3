/** Tells a store that is slow to start from one that hangs, as the readiness and liveness probes do on Kubernetes. */
import { nodeClock } from "@rhea/common/env-node";
import { OPENING_PHASES } from "@rhea/proto";
import { START_GRACE_MS, type PdView, type ProcessState } from "../../plan/index.js";
import { localAddress } from "./ports.js";
import type { StoreEntry } from "./state-file.js";

const TIMEOUT_MS = 800;
const OPENING_DATA = new RegExp(Object.values(OPENING_PHASES).join("|"));

/**
 * Marks a store as not ready if PD has long waited for its first heartbeat, and the store is opening its data. The
 * planner gives such a store much longer before it restarts it. Probing begins halfway through START_GRACE_MS, so that
 * the mark is there before that period ends.
 */
export async function withReadiness(
  process: ProcessState,
  { name, statusPort }: Pick<StoreEntry, "name" | "statusPort">,
  view: PdView | undefined,
): Promise<ProcessState> {
  if (process.kind !== "running" || view === undefined) return process;
  const runningMs = nodeClock.monotonicMs() - process.sinceMs;
  const hasReported = view.stores.some((store) => store.name === name && store.heartbeatMsAgo + view.ageMs < runningMs);
  if (hasReported || runningMs < START_GRACE_MS / 2) return process;
  try {
    const response = await fetch(`http://${localAddress(statusPort)}/readyz`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    return OPENING_DATA.test(await response.text()) ? { ...process, isReady: false } : process;
  } catch {
    return process; // it does not answer, so the plan takes it for unresponsive
  }
}
