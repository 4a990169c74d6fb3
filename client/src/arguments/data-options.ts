/**
 * The options of the data calls, with the names that users of etcd, Redis, level and RheaKV try in their place.
 *
 * A field is a check, or a check with its aliases, separated by spaces. An alias is never accepted in place of the
 * field: it is refused with the right name. The second argument of `shape` lists options that are refused because
 * ignoring them would change the result. Misspellings are refused too. Other unknown properties pass, so that callers
 * can share one object, except in `RANGE_TO_DELETE` and watches.
 */
import { RheaError } from "@rhea/common";
import {
  abortSignal,
  boolean,
  bytes,
  callback,
  date,
  describing,
  milliseconds,
  string,
  unchecked,
  unsigned,
  type Check,
} from "./checks.js";
import { CONDITIONS, exceptIfAbsent } from "./conditions.js";
import { shape, type UnsupportedOption } from "./shape.js";

export const CALL_FIELDS = {
  timeoutMs: [milliseconds, "deadline requestTimeout commandTimeout"],
  signal: [abortSignal, "abortSignal"],
  traceparent: string,
} as const;
export const TTL_ALIASES =
  "tll ex px expire expires expiry expiration expireIn expiresIn expireAfter expirationTtl timeToLive maxAge lease";
const TTL_NAMES = `ttl ttlMs ttlSeconds ${TTL_ALIASES}`;
export const START_ALIASES =
  "start startKey from fromKey gt gte min begin after startAt startAfter lowerBound rangeStart cursor";
export const END_ALIASES = "end endKey to toKey lt lte max stop before until endAt endBefore upperBound rangeEnd";
export const PREFIX = [bytes, "keyPrefix withPrefix startsWith match pattern"] as const;
export const LIMIT_ALIASES = "count take maxKeys maxResults maxCount";

const READ_FIELDS = {
  readOnlySafe: boolean,
  readFrom: unchecked,
  maxStalenessMs: [milliseconds, "staleness maxStale"],
  ...CALL_FIELDS,
} as const;
const WRITE_FIELDS = {
  ttlMs: [milliseconds, `${TTL_ALIASES} leaseId exAt pxAt expireAt expiresAt`],
  ...CALL_FIELDS,
} as const;
const RANGE_FIELDS = { prefix: PREFIX, start: [bytes, START_ALIASES], end: [bytes, END_ALIASES] } as const;
const SCAN_FIELDS = {
  ...RANGE_FIELDS,
  limit: [unchecked, LIMIT_ALIASES],
  returnValue: boolean,
  versions: [boolean, "withVersions"],
  consistent: boolean,
  ...READ_FIELDS,
} as const;
const LEASE = [milliseconds, `ttl duration leaseTime ${TTL_ALIASES}`] as const;

export const DRY_RUN: UnsupportedOption = { names: "dryRun preview", advice: "this call has no dry run" };
const PREVIOUS: UnsupportedOption = {
  names: "prevKv get",
  advice: "getAndPut returns the previous value",
  when: (value) => value === true,
};
const ENCODING: UnsupportedOption = {
  names: "encoding keyEncoding valueEncoding",
  advice: "strings are written as UTF-8 and results are Buffers, so convert them yourself",
  when: (value) => !/^(?:utf-?8|buffer|view|binary)$/i.test(String(value)),
};
const READS: readonly UnsupportedOption[] = [
  ENCODING,
  { names: "revision rev", advice: "only the current value can be read", when: Boolean },
  { names: "at asOf", advice: "use getAt or scanAt" },
  {
    names: "serializable stale",
    advice: "use readOnlySafe: false or maxStalenessMs",
    when: (value, { readOnlySafe, maxStalenessMs }) => value === true && (readOnlySafe ?? maxStalenessMs) === undefined,
  },
];
export const NO_KEEP_TTL: UnsupportedOption = {
  names: "keepTtl ignoreLease",
  advice: "only put takes keepTtl; merge, getAndPut and comparisons keep the TTL anyway",
};
const WRITES = [ENCODING, DRY_RUN, NO_KEEP_TTL];
const PUTS = [...WRITES, ...CONDITIONS, PREVIOUS];
const OTHER_RANGE: UnsupportedOption = {
  names: "range key",
  advice: "use prefix, or start and end",
  when: (_, { prefix, start, end }) => (prefix ?? start ?? end) === undefined,
};
const SCANS: readonly UnsupportedOption[] = [
  ...READS,
  OTHER_RANGE,
  {
    names: "keysOnly keyOnly onlyKeys countOnly",
    advice: "use returnValue: false",
    when: (value, { returnValue }) => value !== false && returnValue !== false,
  },
  {
    names: "values withValues",
    advice: "use returnValue: false",
    when: (value, { returnValue }) => value === false && returnValue !== false,
  },
  { names: "forTransaction", advice: "use scanPage, or tx.scan in a transaction" },
  { names: "offset skip", advice: "use start to continue from a key", when: Boolean },
  { names: "inclusive includeEnd endInclusive", advice: 'end is exclusive; append "\\0" to include it' },
];

const ORDER_NAMES = "reverse reversed desc descending backward backwards order sort sortOrder direction";
/** 1 is ascending as a sort order, but true as a flag. */
const isDescending = (value: unknown, { reverse, desc }: Readonly<Record<string, unknown>>): boolean =>
  (reverse ?? desc) === 1 || /^(?:true|-1$|desc|rev|back|prev)/i.test(String(value));

/**
 * Options with which etcd turns a call on one key into a call on a range. The options of a scan may be reused for its
 * keys, so they pass.
 */
export function rangeRefusals(call: string): UnsupportedOption[] {
  return [
    {
      names: "prefix withPrefix isPrefix recursive",
      advice: `use ${call}({ prefix })`,
      when: (value) => value === true,
    },
    { names: "rangeEnd endKey fromKey", advice: `use ${call}({ start, end })` },
    {
      names: "end",
      advice: `use ${call}({ start, end })`,
      when: (_, { start, prefix }) => (start ?? prefix) === undefined,
    },
  ];
}

export const CALL = shape(CALL_FIELDS);
export const READ = shape(READ_FIELDS, [...READS, ...rangeRefusals("scan")]);
export const MULTI_GET = shape({ consistent: boolean, ...READ_FIELDS }, [...READS, ...rangeRefusals("scan")]);
export const PUT = shape(WRITE_FIELDS, PUTS);
export const VERSIONED_PUT = shape({ ...WRITE_FIELDS, keepTtl: boolean, version: unchecked }, PUTS);
export const PUT_IF_ABSENT = shape(WRITE_FIELDS, [...WRITES, ...exceptIfAbsent(CONDITIONS)]);
export const GET_AND_PUT = shape(WRITE_FIELDS, [...WRITES, ...CONDITIONS]);
export const COMPARE = shape(WRITE_FIELDS, PUTS);
export const COMPARE_ALL = shape({ perRegion: boolean, ...WRITE_FIELDS }, PUTS);
export const BATCH = shape({ ...WRITE_FIELDS, ...READ_FIELDS }, [
  ...PUTS,
  ...READS,
  { names: "atomic", advice: "use atomic(), compareAndPutAll or execute" },
]);
const DELETES = [DRY_RUN, ...CONDITIONS, PREVIOUS, ...rangeRefusals("deleteRange")];
export const DELETE = shape(CALL_FIELDS, DELETES);
export const VERSIONED_DELETE = shape({ ...CALL_FIELDS, version: unchecked }, DELETES);
export const DELETE_RANGE = shape({ ...RANGE_FIELDS, all: boolean, ...CALL_FIELDS }, [
  DRY_RUN,
  ...CONDITIONS,
  PREVIOUS,
  OTHER_RANGE,
  { names: `limit ${LIMIT_ALIASES}`, advice: "scan with a limit and pass the keys to deleteAll" },
]);
/** Refuses every unknown field, because ignoring one that narrows the range would delete too much. */
export const RANGE_TO_DELETE = describing(DELETE_RANGE.fields, (range, path) => {
  DELETE_RANGE(range, path);
  const unknown = Object.keys(range as object).find(
    (name) => !(name in RANGE_FIELDS || name in CALL_FIELDS || name === "all"),
  );
  if (unknown !== undefined)
    throw new RheaError("INVALID_ARGUMENT", `${path}.${unknown} is not supported: use only prefix, start, end and all`);
});
export const NO_SEQUENCE_TTL: UnsupportedOption = { names: TTL_NAMES, advice: "sequences never expire" };
export const SEQUENCE = shape(CALL_FIELDS, [NO_SEQUENCE_TTL, ...CONDITIONS]);
export const RESET_SEQUENCE = shape(CALL_FIELDS, [
  ...CONDITIONS,
  { names: "to value", advice: "a sequence restarts at 0; advance it with getSequence", when: Boolean },
]);
export const NO_PROCEDURE_TTL: UnsupportedOption = { names: TTL_NAMES, advice: "a call of a procedure takes no TTL" };
export const EXECUTE = shape(CALL_FIELDS, [DRY_RUN, NO_PROCEDURE_TTL, ...CONDITIONS]);
export const INVOKE = shape(CALL_FIELDS, [DRY_RUN, ...CONDITIONS]);
const AS_CHECKS = CONDITIONS.map((condition) => ({ ...condition, advice: "add a check to the transaction" }));
export const TRANSACTION_PUT = shape({ ttlMs: WRITE_FIELDS.ttlMs, keepTtl: boolean }, [
  ...WRITES,
  ...AS_CHECKS,
  { ...PREVIOUS, advice: "add a get to the transaction" },
  { names: "timeoutMs timeout signal", advice: "pass timeoutMs and signal to commit" },
]);
export const COMMIT = shape({ versions: [boolean, "withVersions withVersion"], ...CALL_FIELDS }, [
  DRY_RUN,
  NO_KEEP_TTL,
  ...AS_CHECKS,
  { names: TTL_NAMES, advice: "pass ttlMs to each put" },
  { names: "readFrom readOnlySafe maxStalenessMs", advice: "a transaction always reads from the leaders" },
]);
const AS_READS = [...CONDITIONS, PREVIOUS].map((option) => ({ ...option, advice: "read the key with tx.get" }));
export const INTERACTIVE_PUT = shape({ ttlMs: WRITE_FIELDS.ttlMs, keepTtl: boolean }, [
  ...WRITES,
  ...AS_READS,
  { names: "timeoutMs timeout signal", advice: "pass timeoutMs and signal to transaction" },
]);
const TRANSACTION_READ_MODE = shape({}, [
  {
    names: "readFrom readOnlySafe maxStalenessMs consistent",
    advice: "a transaction always reads one instant from the leaders",
    when: () => true,
  },
  { names: "timeoutMs signal", advice: "pass timeoutMs and signal to transaction" },
]);
/** The options of a client's scan, for the same scan in a transaction. */
export const ofTransaction =
  (check: Check): Check =>
  (value, path) => {
    check(value, path);
    TRANSACTION_READ_MODE(value, path);
  };
export const TRANSACTION = shape(CALL_FIELDS, [
  DRY_RUN,
  NO_KEEP_TTL,
  ...AS_READS,
  { names: TTL_NAMES, advice: "pass ttlMs to each put" },
  { names: "readFrom readOnlySafe maxStalenessMs", advice: "a transaction always reads from the leaders" },
  {
    names: "retry retries maxRetries retryLimit attempts maxAttempts",
    advice: "limit it with timeoutMs, or throw from the callback",
    when: () => true,
  },
  { names: "readOnly", advice: "a callback that writes nothing is a read" },
]);
export const TIMESTAMP = shape(CALL_FIELDS, [{ names: "count", advice: "use getTimestamps(count)" }]);

export const SCAN = shape(SCAN_FIELDS, [
  ...SCANS,
  { names: ORDER_NAMES, advice: "use reverseScan", when: isDescending },
]);
export const REVERSE_SCAN = shape(SCAN_FIELDS, SCANS);
const listing = (what: string): Check =>
  shape({ ...RANGE_FIELDS, ...CALL_FIELDS }, [
    OTHER_RANGE,
    { names: `limit ${LIMIT_ALIASES}`, advice: "leave the loop when you have enough" },
    { names: ORDER_NAMES, advice: `${what} are listed in ascending order`, when: isDescending },
  ]);
export const SEQUENCES = listing("sequences");
export const LOCKS = listing("locks");
export const HISTORY_SCAN = listing("keys");
export const HISTORY = shape(CALL_FIELDS, [
  { names: "at asOf", advice: "use getAt" },
  { names: `limit ${LIMIT_ALIASES}`, advice: "all versions are returned" },
  ...rangeRefusals("scanHistory"),
]);
export const PURGE = shape(CALL_FIELDS, [
  DRY_RUN,
  { names: "version to before at", advice: "all earlier values are purged" },
]);
export const ROLLBACK = shape(
  { key: bytes, prefix: PREFIX, at: [date, "asOf time"], to: [string, "version toVersion"], ...CALL_FIELDS },
  [{ names: "start end", advice: "give a key or a prefix" }],
);
export const USAGE = shape(
  {
    prefix: PREFIX,
    depth: [unsigned, "maxDepth levels"],
    delimiter: [bytes, "separator"],
    exact: boolean,
    ...CALL_FIELDS,
  },
  [{ names: `start end ${START_ALIASES} ${END_ALIASES}`, advice: "give a prefix" }],
);
export const RAISE = shape(
  {
    ...RANGE_FIELDS,
    revision: unsigned,
    sequenceFloor: unsigned,
    sequenceMargin: unsigned,
    keyspaceMargin: unsigned,
    repeatsBefore: unsigned,
    ...CALL_FIELDS,
  },
  [DRY_RUN, OTHER_RANGE],
);
export const RAISED_SEQUENCE = shape({ key: bytes, next: unsigned }, [], ["key", "next"]);
export const ITERATOR = shape(
  { ...SCAN_FIELDS, reverse: boolean, bufSize: [unchecked, "bufferSize batchSize pageSize"] },
  [
    ...SCANS,
    {
      names: ORDER_NAMES,
      advice: "use reverse: true",
      when: (value, object) => isDescending(value, object) && object["reverse"] !== true,
    },
  ],
);

export const SCAN_PAGE = shape(
  {
    ...RANGE_FIELDS,
    cursor: [unchecked, "continue pageToken next"],
    remaining: unchecked,
    readOnlySafe: boolean,
    limit: SCAN_FIELDS.limit,
    versions: SCAN_FIELDS.versions,
    returnValue: boolean,
    reverse: boolean,
    consistent: boolean,
    forWatch: [boolean, "watch"],
    previous: boolean,
    forTransaction: [boolean, "forTxn rangeToken"],
    ...CALL_FIELDS,
  },
  [
    ...SCANS,
    {
      names: "readFrom maxStalenessMs",
      advice: "pages are read from leaders, unless readOnlySafe is false",
      when: () => true,
    },
  ],
);

const SNAPSHOT_READ_MODE = shape({}, [
  {
    names: "readFrom readOnlySafe maxStalenessMs consistent",
    advice: "a snapshot is always of one instant, and is read from the stores that led its regions then",
    when: () => true,
  },
]);
/** The options of a client's read, for the same read of a snapshot. */
export const ofSnapshot =
  (check: Check): Check =>
  (value, path) => {
    check(value, path);
    SNAPSHOT_READ_MODE(value, path);
  };
export const SNAPSHOT = ofSnapshot(
  shape(
    {
      ...RANGE_FIELDS,
      forWatch: [boolean, "watch"],
      previous: boolean,
      maxAgeMs: [unchecked, TTL_NAMES],
      ...CALL_FIELDS,
    },
    [...READS, OTHER_RANGE, { names: `limit ${LIMIT_ALIASES} versions`, advice: "pass it to the snapshot's scan" }],
  ),
);

/** Only adds suggestions: `planWatch` refuses every unknown option. */
export const WATCH = shape({
  key: bytes,
  prefix: PREFIX,
  range: [shape(RANGE_FIELDS), "start end startKey endKey rangeEnd"],
  from: [unchecked, "position revision rev startRevision since"],
  previous: [unchecked, "prevKv prevValue withPrevious"],
  onProgress: [unchecked, "progressNotify"],
  progressMs: milliseconds,
  atomic: [unchecked, "consistent transactional batches"],
  maxBatchBytes: unchecked,
  onStale: [unchecked, "onError onDisconnect"],
  onRecovered: [unchecked, "onReconnect"],
  ...CALL_FIELDS,
});

export const CACHE = shape(
  {
    ...RANGE_FIELDS,
    onChange: [callback, "onUpdate listener"],
    onError: callback,
    onStale: [callback, "onDisconnect"],
    onRecovered: [callback, "onReconnect"],
    ...CALL_FIELDS,
  },
  [
    OTHER_RANGE,
    ENCODING,
    { names: "ttl ttlMs limit maxSize maxBytes maxEntries", advice: "a cache holds all keys of its range" },
  ],
);
export const CACHE_RANGE = shape(RANGE_FIELDS, [
  OTHER_RANGE,
  { names: "limit reverse", advice: "slice or reverse the result" },
]);

const WAIT_NAMES = "timeout wait waitMs waitTime acquireTimeout";
const WAIT: UnsupportedOption = { names: WAIT_NAMES, advice: "pass timeoutMs to tryLock, lock or campaign" };
export const LOCK = shape(
  {
    leaseMs: LEASE,
    watchdog: [unchecked, "keepAlive renew autoRenew autoExtend intervalMs"],
    reentrant: [boolean, "recursive nested"],
  },
  [WAIT],
);
export const RENEW_LOCK = shape({ leaseMs: LEASE, ...CALL_FIELDS }, [
  { names: "watchdog", advice: "call renewLock again in time" },
]);
export const WATCH_LOCK = shape(
  { onStale: [callback, "onError onDisconnect"], onRecovered: [callback, "onReconnect"], ...CALL_FIELDS },
  [{ names: "from prefix", advice: "this call follows one lock, from now on" }],
);
export const BREAK_LOCK = shape({ fencingToken: [unsigned, "token ifToken version revision"], ...CALL_FIELDS }, [
  DRY_RUN,
  { names: "prefix", advice: "list them with locks({ prefix }), and break each" },
]);
const RENEW_FIELDS = { ...WRITE_FIELDS, version: [unchecked, "ifVersion ifMatch revision"] } as const;
const RENEWALS = [DRY_RUN, { names: "value", advice: "write the key first, with put or putEntry" }];
export const RENEW = shape(RENEW_FIELDS, RENEWALS);
export const KEEP_ALIVE = shape({ ...RENEW_FIELDS, onLost: [callback, "onError onExpire"] }, [
  ...RENEWALS,
  { names: "intervalMs", advice: "a key is renewed every third of ttlMs" },
]);
export const ELECT = shape({ leaseMs: LEASE }, [
  WAIT,
  {
    names: "watchdog",
    advice: "a leader always renews its lease, every third of leaseMs",
    when: (value) => value !== true,
  },
  { names: "reentrant", advice: "each campaign is a candidate of its own" },
]);
export const ACQUIRE = shape(
  { context: [bytes, "ctx"], ...CALL_FIELDS, timeoutMs: [milliseconds, `deadline ${WAIT_NAMES}`] },
  [
    {
      names: TTL_NAMES,
      advice: "pass leaseMs to kv.lock or kv.elect",
      when: (_, { leaseMs }) => leaseMs === undefined,
    },
  ],
);
