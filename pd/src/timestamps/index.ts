/**
 * timestamps: numbers that rise over all clients, leaders and restarts (docs/internals/pd.md). Called by the service, on the event loop.
 * It keeps one record, and does not need to know who leads.
 */
export { TimestampOracle } from "./oracle.js";
export type { TimestampRange } from "./timeline.js";
export { serveTimestamps } from "./timestamp-stream.js";
