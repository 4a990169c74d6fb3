/**
 * The name under which PD's restore gate is closed while a cluster is not the primary (docs/internals/standby.md). No
 * restore point has this id. PD persists it.
 */
export const STANDBY_GATE = "standby";

/** What such a cluster tells its clients. */
export const NOT_PRIMARY = "the cluster is a standby, or is switching over: use the primary";

/** What a cluster with a standby tells its clients after it has started. */
export const NOT_CHECKED =
  "the cluster has a standby, and is closed until its backup agent has read that no failover has replaced it";

/** What PD reports as `restore` while only the primary check keeps a cluster closed. No real gate has `since: 0`. */
export const CHECK_GATE = { backup: STANDBY_GATE, since: 0, atBootstrap: false } as const;

/**
 * Whether `clusterInfo()` names a standby's gate only because the cluster has started, and its backup agent has not yet
 * read that no failover has replaced it.
 */
export function awaitsPrimaryCheck(info: {
  readonly restore: { readonly backup: string; readonly since: number } | null;
}): boolean {
  return info.restore?.backup === CHECK_GATE.backup && info.restore.since === CHECK_GATE.since;
}

/** PD's `restoredFrom` while a standby is open for a drill. No restore point has this id. PD persists it. */
export const DRILL_MARK = "drill";
