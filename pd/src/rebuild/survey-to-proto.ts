import { fromLatin1 } from "@rhea/common";
import type { PdLossInit, PdSurveyInit } from "@rhea/proto";
import { regionToProto, storeToPublicProto } from "../cluster/index.js";
import type { Survey } from "./survey.js";

/** Regions in one answer at most: below the message limit by far. */
const MAX_REGIONS = 1000;

/** Converts the cluster state that was reconstructed from the stores' reports into the RebuildRecords response. */
export function surveyToProto(survey: Survey, loss: PdLossInit): PdSurveyInit {
  return {
    loss,
    stores: survey.stores.map(({ store, isHeard, peers, leaders, problem }) => ({
      store: storeToPublicProto(store, 0),
      heard: isHeard,
      peers,
      leaders,
      problem,
    })),
    regionCount: survey.regions.length,
    regions: survey.regions.slice(0, MAX_REGIONS).map(regionToProto),
    gaps: survey.gaps.map(({ startKey, endKey }) => ({ startKey: fromLatin1(startKey), endKey: fromLatin1(endKey) })),
    conflicts: survey.conflicts,
    nextId: survey.nextId,
  };
}
