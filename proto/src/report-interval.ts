/** The longest interval between a store's heartbeats to PD. PD's failure timeouts must not be shorter. */
export const STORE_REPORT_MS = 5_000;
