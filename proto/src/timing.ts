/** Times that one kind of process sets and another relies on. */

/** The longest interval between a store's heartbeats to PD. PD's failure timeouts must not be shorter. */
export const STORE_REPORT_MS = 5_000;
/**
 * A disconnected store counts as up for this long after its last heartbeat, since it may be reconnecting. It is also
 * how long an AnnounceStore call keeps a store listed.
 */
export const STORE_RECONNECT_MS = 3_000;
/** PD's leader counts a member as live, and reports it as healthy, for this long after its last message. */
export const PD_MEMBER_ACTIVE_MS = 3_000;
/** A store closes a backup's cut that is not read for this long, because a cut keeps overwritten rows on disk. */
export const CUT_IDLE_SECONDS = 60;
/** A backup agent that is told to stop waits this long for its last restore point. */
export const LAST_POINT_WAIT_MS = 10_000;
