/** The checks behind a store's `/readyz`, and behind an embedded node's `health()`. */
import type { RunningStore } from "../process/start-store.js";

/** One aspect of a store's health. */
export interface HealthCheck {
  readonly name: string;
  /** False makes the store not ready. */
  readonly isOk: boolean;
  /** For people; the wording may change. */
  readonly detail: string;
}

/** Without `namesTenants`, it leaves out the messages of faults, which can name a keyspace. */
export function readiness(store: RunningStore, namesTenants: boolean): HealthCheck[] {
  const faults = store.engine
    .faults()
    .map(({ regionId, error }) => (namesTenants ? error.message : `region ${regionId}: ${error.code}`));
  return [
    { name: "serving", isOk: !store.engine.isClosing, detail: store.engine.isClosing ? "stopping" : store.address },
    // A serving store has joined before. Losing PD stops scheduling, but not reads and writes.
    { name: "pd", isOk: true, detail: store.hasJoined() ? "accepted" : "has not answered since the start" },
    // This wait must not fail readiness, because the stores that it waits for may be started only once this one is
    // ready.
    { name: "admission", isOk: true, detail: describeWait(store) },
    // A peer in error is PD's to replace; the store serves its other regions.
    {
      name: "faults",
      isOk: true,
      detail: faults.length === 0 ? "none" : faults.join("; "),
    },
  ];
}

/** Describes which regions await the stale-disk check, and whose confirmation they need. */
function describeWait({ engine, hasJoined, recovery }: RunningStore): string {
  if (recovery.isActive) return "in recovery mode until rheactl recover finishes";
  const waiting = engine.host.waitingGroups();
  if (waiting.length === 0) return "all regions take part";
  const stores = [...new Set(waiting.flatMap((group) => group.stores))].sort((a, b) => a - b);
  const whom = [...(hasJoined() ? [] : ["PD"]), ...(stores.length === 0 ? [] : [`stores ${stores.join(", ")}`])];
  return `${waiting.length} regions wait for ${whom.join(" or ")} to confirm that this disk is current`;
}

/** How many live peers on this store know of no leader. */
export function leaderlessRegions(engine: RunningStore["engine"]): number {
  return [...engine.internals()].filter(
    ({ state, hasLeft, leaderId }) => state === "live" && !hasLeft && leaderId === 0,
  ).length;
}
