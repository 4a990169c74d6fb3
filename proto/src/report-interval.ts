/**
 * The longest interval between a store's heartbeats to PD. PD's failure timeouts must not be shorter. It must be a
 * multiple of `ROUND_MS` in store/src/pd-client/pd-client.ts, which counts it in whole rounds.
 */
export const STORE_REPORT_MS = 5_000;
