/** Rebuilding PD's records through the API. */
import { RheaError } from "@rhea/common";
import type { RebuildRecordsRequest, RebuildRecordsResponseInit } from "@rhea/proto";
import { isIncomplete, surveyToProto, type Survey } from "../rebuild/index.js";
import type { Coordinator } from "./coordinator.js";

/**
 * Says what the stores know, and makes it PD's records unless only a preview is asked for. Refused by a PD that has its records, so it may be called
 * twice or by two people; whoever names the loss that was mended meanwhile is told so.
 */
export async function rebuildRecords(
  coordinator: Coordinator,
  request: RebuildRecordsRequest,
): Promise<RebuildRecordsResponseInit> {
  const { loss, cluster, logger } = coordinator;
  const { state } = loss;
  if (state === undefined || !loss.isOpen) {
    if (state !== undefined && request.since === state.since) return { survey: { loss: state }, alreadyDone: true };
    const count = `${cluster.stores.all().length} stores and ${cluster.regions.size} regions`;
    throw new RheaError("OPERATION_REFUSED", `PD has its records (${count}): there is nothing to rebuild`);
  }
  const survey = loss.survey();
  if (!request.preview) {
    requireDecided(survey, request.incomplete);
    requireSpoken(survey, coordinator.membersLevel());
    logger.log("warn", "rebuilding PD's records", { origin: request.origin, incomplete: request.incomplete });
    await loss.rebuild(survey);
  }
  return { survey: surveyToProto(survey, state) };
}

/** The level is the stores' word, also a guest's. Once it is recorded, members below it are refused and stop. */
function requireSpoken({ featureLevel }: Survey, spoken: number): void {
  if (featureLevel <= spoken) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    `a store says that the cluster is at feature level ${featureLevel}, and a member of PD speaks only ${spoken}: upgrade PD first, or stop that store`,
  );
}

function requireDecided(survey: Survey, mayBeIncomplete: boolean): void {
  const { conflicts, gaps, stores } = survey;
  if (conflicts.length > 0) {
    throw new RheaError("OPERATION_REFUSED", `PD's records cannot be rebuilt yet: ${conflicts.join("; ")}`);
  }
  if (mayBeIncomplete || !isIncomplete(survey)) return;
  const silent = stores.filter(({ isHeard }) => !isHeard).map(({ store }) => store.name);
  throw new RheaError(
    "OPERATION_REFUSED",
    `the survey is incomplete: ${gaps.length} key ranges have no leader, silent stores: ${silent.join(", ") || "none"}; ` +
      "bring them back, or request an incomplete rebuild: stores that return later are added then",
  );
}
