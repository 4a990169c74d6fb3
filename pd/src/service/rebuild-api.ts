/** Handler of the RebuildRecords RPC, which restores PD's lost metadata from the stores' reports. */
import { RheaError } from "@rhea/common";
import type { RebuildRecordsRequest, RebuildRecordsResponseInit } from "@rhea/proto";
import { isIncomplete, rebuildPlanToProto, type RebuildPlan } from "../rebuild/index.js";
import type { Coordinator } from "./coordinator.js";

/**
 * Returns the reconstructed state, and persists it unless `preview` is set. A PD that has its metadata refuses, so
 * repeated calls are safe; a request that names an already repaired loss gets `alreadyDone`.
 */
export async function rebuildRecords(
  coordinator: Coordinator,
  request: RebuildRecordsRequest,
): Promise<RebuildRecordsResponseInit> {
  const { loss, cluster, logger } = coordinator;
  const { state } = loss;
  if (state === undefined || !loss.isLost) {
    if (state !== undefined && request.since === state.since) return { survey: { loss: state }, alreadyDone: true };
    const count = `${cluster.stores.all().length} stores and ${cluster.regions.size} regions`;
    throw new RheaError("OPERATION_REFUSED", `PD has its records (${count}): there is nothing to rebuild`);
  }
  loss.requireOtherClusterStopped();
  const plan = loss.plan();
  if (!request.preview) {
    requireRebuildable(plan, request.incomplete);
    requireSupported(plan, coordinator.membersLevel());
    logger.log("warn", "rebuilding PD's records", { origin: request.origin, incomplete: request.incomplete });
    await loss.rebuild(plan);
  }
  return { survey: rebuildPlanToProto(plan, state) };
}

/** The level comes from the stores. Once it is recorded, PD members below it are refused and stop. */
function requireSupported({ featureLevel }: RebuildPlan, supported: number): void {
  if (featureLevel <= supported) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    `a store says that the cluster is at feature level ${featureLevel}, and a member of PD speaks only ${supported}: upgrade PD first, or stop that store`,
  );
}

function requireRebuildable(plan: RebuildPlan, mayBeIncomplete: boolean): void {
  const { conflicts, gaps, stores } = plan;
  if (conflicts.length > 0) {
    throw new RheaError("OPERATION_REFUSED", `PD's records cannot be rebuilt yet: ${conflicts.join("; ")}`);
  }
  if (mayBeIncomplete || !isIncomplete(plan)) return;
  const disconnected = stores.filter(({ hasReported }) => !hasReported).map(({ store }) => store.name);
  throw new RheaError(
    "OPERATION_REFUSED",
    `the survey is incomplete: ${gaps.length} key ranges have no leader, silent stores: ${disconnected.join(", ") || "none"}; ` +
      "bring them back, or request an incomplete rebuild: stores that return later are added then",
  );
}
