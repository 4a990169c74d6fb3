/**
 * rebuild: recovery of PD's metadata after it was lost or rolled back: detection (evidence), the stores' reports, and the state reconstructed from them
 * (survey). Nothing is written here; the service does that once an administrator confirms.
 */
export { findLossEvidence, classifyStore } from "./evidence.js";
export { surveyToProto } from "./survey-to-proto.js";
export { ID_MARGIN, isIncomplete, makeSurvey } from "./survey.js";
export type { Survey } from "./survey.js";
export { StoreReports } from "./store-reports.js";
