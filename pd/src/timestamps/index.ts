/**
 * timestamps: the timestamp oracle (TSO), monotonic across clients, leaders and restarts (docs/internals/pd.md). Called
 * by the service. It keeps one record, and does not need to know who leads.
 */
export { TimestampOracle } from "./oracle.js";
export type { TimestampRange } from "./hybrid-clock.js";
export { serveTimestamps } from "./timestamp-stream.js";
