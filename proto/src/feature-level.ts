/**
 * Feature levels gate new formats and commands during rolling upgrades, like etcd's cluster version.
 *
 * The active level never falls, and a build below it is refused. A released feature's level must never change: log
 * entries are applied at the level that they name, and every build must get the same result.
 */

/**
 * The highest level that this build supports. Writes use the cluster's active level, which is the minimum over all
 * stores and PD members (docs/internals/formats.md, Feature level).
 */
export const FEATURE_LEVEL = 12;

/** The first version. */
export const BASE_LEVEL = 1;
/** From this level on apply rejects a key outside the region. Older entries are checked by epoch version only. */
export const KEY_CHECK_LEVEL = 2;
/** From this level on replicas can be compared and quarantined. */
export const VERIFY_LEVEL = 2;
/** From this level on a session that is over its size keeps its small results. */
export const SMALL_RESULTS_LEVEL = 2;
/** From this level on sessions are bounded and expire. */
export const SESSION_EXPIRY_LEVEL = 3;
/** From this level on the bytes that one entry reads and returns are bounded. */
export const BOUNDED_READS_LEVEL = 3;
/** From this level on all processes authenticate with a role and use the peer port. */
export const ROLES_LEVEL = 3;
/** Every embedded release supports this level, so it is active from the first start, without asking the other nodes. */
export const EMBEDDED_LEVEL = 4;
/** From this level on a write may have a TTL. */
export const TTL_LEVEL = 4;
/** From this level on keys can be locked with a lease. */
export const LOCKS_LEVEL = 4;
/** From this level on locks can be watched, listed and broken. */
export const LOCK_INSPECTION_LEVEL = 10;
/** From this level on a key's TTL can be renewed. */
export const RENEW_LEVEL = 10;
/** From this level on `merge` appends to a value, and `compareAndPutAll` can delete. */
export const EXTENDED_WRITES_LEVEL = 4;
/** From this level on regions can keep the changelog that watches read. */
export const CHANGELOG_LEVEL = 5;
/** From this level on commands can call procedures. */
export const PROCEDURES_LEVEL = 5;
/** From this level on regions can have read replicas. An older PD leader would remove every learner. */
export const LEARNERS_LEVEL = 5;
/**
 * A PD that supports this level waits for a saturated store in the best failure domain, whatever level is active. Once
 * this one is, no older PD can lead, so the operator may request more repairs at once.
 */
export const PLACEMENT_WAIT_LEVEL = 11;
/** From this level on regions merge. */
export const MERGE_LEVEL = 6;
/** From this level on a split may have several children. */
export const SEVERAL_CHILDREN_LEVEL = 6;
/** From this level on PD can serve other clusters (guests). */
export const GUESTS_LEVEL = 6;
/** From this level on regions may hold keyspaces. */
export const KEYSPACES_LEVEL = 7;
/** From this level on a keyspace can be loaded with users and roles, and stores bcrypt hashes. */
export const KEYSPACE_AUTH_LEVEL = 8;
/** From this level on a keyspace can replace another in one step, record its origin, and drop leases while it loads. */
export const KEYSPACE_REPLACE_LEVEL = 9;
/** From this level on a keyspace can be loaded with its history, and follow a running etcd. */
export const KEYSPACE_REPLAY_LEVEL = 10;
/** From this level on a NOSPACE alarm that a client has activated stays until a client disarms it. */
export const MANUAL_ALARM_LEVEL = 10;
/** From this level on a keyspace replicates the ages of its revisions, for auto-compaction. */
export const REVISION_SAMPLES_LEVEL = 11;
/** From this level on a write that the quota refuses raises NOSPACE even if smaller writes would still fit. */
export const QUOTA_ALARM_LEVEL = 11;
/** From this level on counters can be raised, and a cluster can be closed for a restore. */
export const RAISE_LEVEL = 8;
/** From this level on users and keyspaces can have weights. Older members would drop them from replicated records. */
export const WEIGHTS_LEVEL = 8;
/** From this level on keyspaces can have their own request limits, shared client CAs and password login. */
export const KEYSPACE_CLIENTS_LEVEL = 8;
/** From this level on certificates can be revoked, and a keyspace's tokens can expire. */
export const CREDENTIALS_LEVEL = 10;
/** From this level on the backup agent packs small files in a directory. Older builds would report them missing. */
export const BACKUP_PACKS_LEVEL = 11;
/** From this level on a command can be atomic across regions. */
export const TRANSACTIONS_LEVEL = 8;
/** From this level on every store takes the steps of transactions in batches. */
export const STEP_BATCHES_LEVEL = 10;
/** From this level on reads can see one instant across regions, and rows can have an expiry group. */
export const SNAPSHOTS_LEVEL = 9;
/** From this level on transactions can check versions and locks, name a failed check, and take shared intents. */
export const VERSIONS_LEVEL = 9;
/** From this level on transactions can check ranges, and return versions. */
export const RANGE_CHECKS_LEVEL = 10;
/** From this level on transactions can check a key's TTL, and puts can keep it. */
export const TTL_CHECKS_LEVEL = 11;
/** From this level on changelogs record which transaction made a change. */
export const TRANSACTION_IDS_LEVEL = 9;
/** Stores that support this level answer round-trip probes. */
export const LATENCY_PING_LEVEL = 9;
/** From this level on every build keeps the size sample current, so a store may trust it after a restart. */
export const SIZE_SAMPLE_LEVEL = 10;
/** From this level on every store has repaired its LevelDB, and no build that makes it read stale rows can return. */
export const REPAIRED_ENGINE_LEVEL = 10;
/** From this level on stores index expiry times. An older build would write rows without indexing them. */
export const EXPIRY_INDEX_LEVEL = 10;
/** From this level on a large range deletion writes a tombstone. Older builds would serve the rows that it hides. */
export const RANGE_TOMBSTONES_LEVEL = 10;
/** From this level on regions can be fenced, and a cluster can be a standby. */
export const STANDBY_LEVEL = 11;
/** From this level on clients can invoke the handlers of embedded nodes. */
export const HANDLERS_LEVEL = 12;
/** From this level on commands can carry an idempotency key, and regions store those keys. */
export const IDEMPOTENCY_LEVEL = 12;
/** From this level on a cluster with a standby starts closed, and a standby can be opened for a drill. */
export const DRILL_LEVEL = 12;
/** From this level on clients pack concurrent puts and gets. */
export const PACKS_LEVEL = 12;

/** The message for a feature that the cluster cannot use yet. Pass the cluster's `activeLevel` if it is known. */
export function needsLevel(feature: string, level: number, activeLevel?: number): string {
  const active = activeLevel === undefined ? "" : `, and the cluster is at ${activeLevel}`;
  return `${feature} needs feature level ${level}${active}: upgrade all stores and PD members`;
}
