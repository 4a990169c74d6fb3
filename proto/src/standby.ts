/**
 * The name under which PD's restore gate is closed while a cluster is not the primary (docs/internals/standby.md). No
 * restore point has this id. PD persists it.
 */
export const STANDBY_GATE = "standby";

/** What such a cluster tells its clients. */
export const NOT_PRIMARY = "the cluster is a standby, or is switching over: use the primary";
