/**
 * PD's `restoredFrom` for a cluster that awaited a restore and was opened empty on purpose. No backup point has this
 * id. PD persists the text and the operator compares it, so it must not change.
 */
export const STARTED_EMPTY = "none";
