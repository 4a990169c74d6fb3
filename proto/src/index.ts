/**
 * proto: the wire contracts. `rhea/*.proto` are the source; `gen/` is generated and committed (`npm run proto`).
 * Imports nothing of ours. `X` is a decoded message (all fields present), `XInit` what the encoder of `X` accepts.
 */
export {
  BackupMethods,
  CliMethods,
  KeyspaceMethods,
  KvMethods,
  LatencyMethods,
  MergeMethods,
  PdMethods,
  RaftMethods,
  RecoveryMethods,
  TransactionMethods,
  VerifyMethods,
} from "./methods.js";
export type { Method } from "./methods.js";
export {
  CLUSTER_SETTINGS,
  isSameDomain,
  labelNames,
  numbersOutOfRange,
  type ClusterSettingName,
} from "./cluster-settings.js";
export * from "./feature-level.js";
export { groupsOf, type Grouping } from "./key-groups.js";
export { supersededRestoreError, unknownRestoreError } from "./restore-epoch.js";
export { rulesAt } from "./legacy/rules.js";
export { TENANT_WEIGHT, weightOf, weightProblem, type Weighted } from "./tenant-weight.js";
export {
  SAMPLED_PREFIX_BYTES,
  USER_LIMITS,
  emptyPrefixProblem,
  isOverQuota,
  quotaUsedRatio,
  measuredPrefixes,
  outermostPrefixes,
  ownPrefixes,
  userProblem,
  usersProblem,
} from "./users.js";
export { commonGrants, isGrantCovered } from "./common-grants.js";
export { TENANT_METRICS, USER_METRICS, type TenantMetric } from "./tenant-metrics.js";
export {
  ALL_KEYSPACES,
  DEFAULT_KEYSPACE,
  KEYSPACE_LOAD_LIMITS,
  KEYSPACE_SETTINGS,
  keyspaceNameProblem,
  keyspaceAt,
  keyspaceOfKey,
  keyspaceRange,
} from "./keyspaces.js";
export { MAX_AUTOMATIC_REVOCATIONS, MAX_REVOCATIONS, RevocationList } from "./revocations.js";
export { clientSettingsOf } from "./keyspace-clients.js";
export {
  LIMITS,
  LOCK_LIMITS,
  MAX_CUT_HOLD_MS,
  PROCEDURE_LIMITS,
  SNAPSHOT_LIMITS,
  RESERVATION_LIMITS,
  TIMESTAMP_LIMITS,
  TRANSACTION_LIMITS,
  WATCH_LIMITS,
  maxKeysOf,
  PACK_LIMITS,
} from "./limits.js";
export { MAX_QUERIED_REGIONS, mayBeUnconfirmed } from "./one-round-reads.js";
export { PACKED_ROWS, RowPacker, rowEnd, rowKey, unpackRows } from "./packed-rows.js";
export { callsIn, getsOf, idInPack, isPackOfGets, isPackOfPuts, putsOf, seqInPack } from "./packs.js";
export { MAX_KEY_AHEAD_MS, MAX_RAISED_REVISION, clockRevision, defaultMargins, repeatsBefore } from "./margins.js";
export { decodeLoggedCommand } from "./legacy/logged-command.js";
export {
  APPLIER,
  POLICY_CALLS,
  POLICY_LIMITS,
  RECORD_PREFIX,
  asksForNothing,
  inventoryKey,
  policyCallsOf,
  policyProblem,
  type PolicyCalls,
} from "./policies.js";
export { RAFT_TYPES } from "./raft-types.js";
export { RangeDigest, highestKeyOf, isRangeCheck, primaryKeyOf, lastKeyBelow } from "./range-check.js";
export {
  TooManyFields,
  decodeCommand,
  decodeFewMessages,
  hasManyFields,
  type Nesting,
  requestParts,
} from "./request-parts.js";
export { FIRST_PLACEHOLDER_ID, RouteMask, isPlaceholder } from "./route-mask.js";
export { decodeLock, encodeLock, ownerOf, type LockRecord } from "./lock-record.js";
export {
  decodeStoredHistory,
  encodeIndex,
  dropValuesBeyondLimit,
  purgedUntilMs,
  slotsOf,
  withRow,
  type StoredHistory,
  type StoredVersion,
} from "./stored-history.js";
export {
  ROW_KINDS,
  engineRange,
  rowPrefixes,
  userKeyOf,
  versionRowKey,
  type RestoredKind,
  type RowPrefix,
} from "./row-kinds.js";
export { MAX_SPLIT_CHILDREN, childrenFor, loadOf, type Extent } from "./splits.js";
export { toBytes } from "./to-bytes.js";
export type { RequestPart } from "./request-parts.js";
export {
  CUT_IDLE_SECONDS,
  LAST_POINT_WAIT_MS,
  PD_MEMBER_ACTIVE_MS,
  STORE_RECONNECT_MS,
  STORE_REPORT_MS,
} from "./timing.js";
export { describeSlowCause, withoutLoopLag } from "./slow-stores.js";
export {
  FINGERPRINT_BYTES,
  IDEMPOTENCY,
  idempotentCallsOf,
  isIdempotencyKey,
  isSessionWrite,
  type CallerIdentity,
  type CallerSession,
  type IdempotencyKey,
  type IdempotentCalls,
  type IdempotentLockOptions,
  type IdempotentLockResult,
  type IdempotentOptions,
  type LockWaitOptions,
  type SessionWrite,
} from "./idempotent-calls.js";
export { STANDBY_CALLS, standbyCallsOf, type HeldLock, type StandbyCalls, type StoredRow } from "./standby-calls.js";
export { CHECK_GATE, DRILL_MARK, NOT_CHECKED, NOT_PRIMARY, STANDBY_GATE, awaitsPrimaryCheck } from "./standby.js";
export { WATCH_RELAY, watchRelayOf } from "./watch-relay.js";
export type { RelayBatch, RelayPosition, RelayReader, WatchRelay } from "./watch-relay.js";
export { OPENING_PHASES, PROTOCOL_VERSION } from "./store-protocol.js";
export { STARTED_EMPTY } from "./started-empty.js";
export * from "../gen/rhea.js";
export { callProblem, nameProblem } from "./procedure-call.js";
export {
  RECENT_MOVE_MS,
  describeRebalancing,
  isLive,
  isUnderReplicated,
  progressOf,
  type OperationProgress,
} from "./replication.js";
export { isLowOnSpace, isNearlyFull, resumeBytes, type VolumeSpace } from "./disk-space.js";
export { handlerNameProblem, invocationProblem } from "./handler-call.js";
