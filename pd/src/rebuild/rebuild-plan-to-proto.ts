import { fromLatin1 } from "@rhea/common";
import type { PdLossInit, PdSurveyInit } from "@rhea/proto";
import { regionToProto, storeToPublicProto } from "../cluster/index.js";
import type { RebuildPlan } from "./rebuild-plan.js";

/** The maximum number of regions in a response, which keeps it far below the message size limit. */
const MAX_REGIONS = 1000;

/** Converts the cluster state that was reconstructed from the stores' reports into the RebuildRecords response. */
export function rebuildPlanToProto(plan: RebuildPlan, loss: PdLossInit): PdSurveyInit {
  return {
    loss,
    stores: plan.stores.map(({ store, hasReported, peers, leaders, problem }) => ({
      store: storeToPublicProto(store, 0),
      heard: hasReported,
      peers,
      leaders,
      problem,
    })),
    regionCount: plan.regions.length,
    regions: plan.regions.slice(0, MAX_REGIONS).map(regionToProto),
    gaps: plan.gaps.map(({ startKey, endKey }) => ({ startKey: fromLatin1(startKey), endKey: fromLatin1(endKey) })),
    conflicts: plan.conflicts,
    nextId: plan.nextId,
  };
}
