/**
 * How stored data of feature levels below `MIN_LEVEL` differ. Only this folder names those levels, and nothing is
 * written at them any more.
 *
 * These rules cannot become a migration: a log may hold old entries that are not applied yet, and a follower can still
 * receive them from its leader. Every replica must apply an entry as the build that wrote it did, so no row may change.
 */
import { MIN_LEVEL } from "../feature-level.js";

/** The level from which each rule holds. */
const SINCE = {
  /** Apply rejects a key outside the region. Older entries are checked by epoch version only. */
  checksKeys: 2,
  /** A session that is over its size keeps its small results. */
  keepsSmallResults: 2,
  /** Sessions are bounded and expire. */
  boundsSessions: 3,
  /** The bytes that one entry reads and returns are bounded. */
  boundsReads: 3,
  /** A command's TTL takes effect. Older builds logged it, and ignored it. */
  appliesTtls: 4,
  /** A merged region records an atomic command in the session tables of all its keys. */
  recordsAllParts: 8,
  /** The rows of one write share an expiry group. */
  hasExpiryGroups: 9,
  /** A transaction's result names the check that failed. */
  namesFailedCheck: 9,
  /** A transaction's result has revisions if it asks for them. */
  returnsRevisions: 10,
  /** Of a disk: no build that made LevelDB read stale rows has run since the replicas were told to compare. */
  hasComparedReplicas: 10,
  /** A write that a keyspace's quota refuses raises NOSPACE even if smaller writes would still fit. */
  alarmsAtFirstRefusal: 11,
  /** An update keeps its key's TTL, and a put with `must_exist` creates no key. */
  keepsTtls: 13,
  /** A lock's row has the length of its lease. */
  recordsLeaseLength: 13,
  /** An idempotency key's record knows its write's key, and needs no claim. */
  routesIdempotencyKeys: 13,
  /** A split bounds the sessions that it copies. */
  boundsCopiedSessions: 13,
  /** A deleted keyspace leaves its revision for the next of that name. */
  keepsFormerRevision: 13,
  /** A loading keyspace records the ID of its load. */
  recordsLoadId: 13,
  /** A sequence that lacks the requested numbers fails, and gives none. */
  failsExhaustedSequences: 14,
} as const;

type Rules = Readonly<Record<keyof typeof SINCE, boolean>>;

const rulesOf = (level: number): Rules =>
  Object.fromEntries(Object.entries(SINCE).map(([name, since]) => [name, level >= since])) as Rules;

const OLD_RULES = Array.from({ length: MIN_LEVEL }, (_, level) => rulesOf(level));
const CURRENT_RULES = rulesOf(MIN_LEVEL);

/** `level`: of a log entry or a disk. It is 0 if the first release wrote it. */
export const rulesAt = (level: number): Rules => OLD_RULES[level] ?? CURRENT_RULES;
