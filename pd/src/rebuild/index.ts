/**
 * rebuild: a PD that has lost its records, or has an old copy of them. What shows it (evidence), what stores then say (testimonies), and what
 * follows from that (survey). Nothing is written here; the service does that when a person has agreed.
 */
export { judgeReport, judgeStore } from "./evidence.js";
export { surveyToProto } from "./survey-to-proto.js";
export { ID_MARGIN, isIncomplete, makeSurvey } from "./survey.js";
export type { Survey } from "./survey.js";
export { Testimonies } from "./store-reports.js";
