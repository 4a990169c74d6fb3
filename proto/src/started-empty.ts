/** PD's `restoredFrom` for a cluster that awaited a restore and was opened empty on purpose. No point has this id. */
export const STARTED_EMPTY = "none";
