/**
 * client: the library that people import. Routes calls to the regions' leaders, batches them over one stream per store,
 * retries within a deadline, applies every write at most once. Called by applications, the operator (administration),
 * rheactl and the benchmarks. It keeps no data and decides nothing about placement. All but `connect` works in
 * any environment. `@rhea/client/env-node` has `connectAdmin` too.
 */
export { connect } from "./connect.js";
export type { GatewayOptions } from "@rhea/common";
export type { Connection } from "./env-node/index.js";
export { createAdmin, createClient } from "./client.js";
export type { ClientStats, RheaClient } from "./client.js";
export { RheaError } from "@rhea/common";
export type { ErrorCode, ErrorDetails, RegionDetail, TlsFiles } from "@rhea/common";
export type { ClientEnvironment, StoreCache } from "./environment.js";
export type {
  CallOptions,
  ConnectOptions,
  ConsistentReadOptions,
  ReadOptions,
  TtlOptions,
  WriteOptions,
} from "./options.js";
export type { ReadFrom, ReadModeOptions } from "./read-mode.js";
export type { Key, KeyRange, Value } from "./keys.js";
export type { Sequence, SingleKeyCalls, VersionedEntry } from "./calls/single-key.js";
export type { Version, VersionCondition } from "./version.js";
export { PartialWriteError } from "./calls/partial-write.js";
export type { CompareAndPutEntry, MultiKeyCalls, PutEntry } from "./calls/multi-key.js";
export type { RegionFailure, WriteOutcome, WriteTarget } from "./calls/partial-write.js";
export type { ScanCalls } from "./calls/scan.js";
export type { Entry, IteratorOptions, KeyEntry, KeysOnly, ScanOptions } from "./calls/scan-options.js";
export type { Snapshot, SnapshotCalls, SnapshotOptions, SnapshotScanOptions } from "./snapshots/snapshot.js";
export type { ScanPage, ScanPageCalls, ScanPageOptions } from "./snapshots/scan-page.js";
export type { SequenceCalls, SequenceEntry, SequencesOptions } from "./calls/sequences.js";
export type { RaiseCalls, RaiseOptions } from "./calls/raise.js";
export type { RangeToDelete } from "./calls/range-deletion.js";
export type { AtomicCalls, FailedCheck, LockGrant, Transaction, TransactionResult } from "./calls/atomic.js";
export type { CommitOptions, TransactionVersions } from "./calls/atomic.js";
export type {
  InteractiveTransaction,
  PendingEntry,
  TransactionCallback,
  TransactionScanOptions,
} from "./transactions/callback-run.js";
export { rangeOfToken } from "./transactions/range-check.js";
export type { TransactionCalls } from "./transactions/transaction-calls.js";
export { TRANSACTION_LIMITS } from "@rhea/proto";
export type { BatchCalls, BatchOperation, BatchValue } from "./calls/batch.js";
export type { ExecuteCalls, ProcedureCall } from "./calls/execute.js";
export type { HandlerCall, InvokeCalls } from "./calls/invoke.js";
export { InvalidLockAcquirerError, type Lock } from "./locks/lock.js";
export type { DetachedLock, DetachedLockCalls } from "./locks/detached-lock.js";
export type { LockCalls } from "./locks/lock-calls.js";
export type { BreakLockOptions, HeldLock, LockInspectionCalls, WatchLockOptions } from "./locks/inspection.js";
export type { KeepAlive, KeepAliveOptions, RenewCalls, RenewOptions } from "./locks/keep-alive.js";
export type { AcquireOptions, LockOptions } from "./locks/lock-options.js";
export type { LockOwner } from "./locks/lock-requests.js";
export type { Election, Leadership } from "./locks/election.js";
export type { Cache, CacheCalls, CacheOptions } from "./cache/cache.js";
export type { CacheEntry } from "./cache/cached-entries.js";
export type { AtomicWatch } from "./watch/atomic-watch.js";
export { CompactedError } from "./watch/compacted.js";
export type { WatchEvent, WatchEventBase } from "./watch/events.js";
export type { Watch } from "./watch/watch.js";
export type { TimestampCalls } from "./timestamps/timestamp-calls.js";
export { timestampOf, timestampParts, type TimestampParts } from "./timestamps/timestamp.js";
export type { StalenessOptions } from "./watch/retries.js";
export type { WatchCalls } from "./watch/watch-calls.js";
export type { WatchOptions } from "./watch/watch-options.js";
export type {
  Admin,
  ChangeOptions,
  OperationKind,
  OperationRequest,
  Origin,
  PdMemberInfo,
  PdMemberState,
  StoreWait,
  StoreSpace,
} from "./admin/admin.js";
export type { Usage, UsageCalls, UsageEntry, UsageOptions } from "./calls/usage.js";
export { withAllKeys } from "./admin/users.js";
export type { ClusterConfigChange, GrantSettings, UserAdmin, UserSettings } from "./admin/users.js";
export type { RestoreAdmin } from "./admin/restore.js";
export type { GuestAdmin, GuestCluster, GuestRequest } from "./admin/guests.js";
export type { KeyspaceAdmin, KeyspaceChange, KeyspaceRef, NewKeyspace } from "./admin/keyspaces.js";
export type { RecoveredRegion, RecoveryAdmin, RecoveryOptions, RecoveryPlan, RecoveryStore } from "./recovery/api.js";
export type { StoreKept } from "./admin/retained-data.js";
export type { ComparedReplica, RegionComparison } from "./admin/compare-region.js";
export {
  CLUSTER_SETTINGS,
  KEYSPACE_SETTINGS,
  KeyspaceState,
  PrimaryCheck,
  STANDBY_GATE,
  awaitsPrimaryCheck,
} from "@rhea/proto";
export type {
  ClientCas,
  ClientCasInit,
  ClientNames,
  ClientNamesInit,
  KeyspaceInfo,
  KeyspaceSettings,
  KeyspaceSettingsInit,
  ReplacedKeyspace,
  ReplayPosition,
} from "@rhea/proto";
export type { KeyspaceAuth, KeyspaceAuthInit, SubjectIds, SubjectIdsInit } from "@rhea/proto";
export { keyspaceAt } from "@rhea/proto";
export { peerRoleName, stepKindName, storeStateName } from "./admin/names.js";
export type {
  SharedQuota,
  SharedQuotaInit,
  TenantLoad,
  UserUsage,
  ClusterConfig,
  ClusterConfigInit,
  ClusterInfoResponse,
  KeptRange,
  KeptRow,
  Operation,
  PdSurvey,
  RegionHealth,
  RegionRoute,
  ScanRegionsResponse,
  StoreInfo,
  SurveyedStore,
} from "@rhea/proto";
// The message types that appear in the API above.
export type {
  AddOperationResponse,
  FollowerReads,
  Grant,
  GrantInit,
  KeyspaceUsage,
  OperationStep,
  PdLoss,
  PdRestore,
  PdMember,
  Peer,
  PeerCount,
  PeerFault,
  PeerRole,
  RebuildRecordsResponse,
  Region,
  RegionDispute,
  RegionEpoch,
  RegionTraffic,
  SplitChild,
  StepKind,
  Store,
  StorePressure,
  StoreState,
  StoreLatency,
  StoreStats,
  SurveyedGap,
  User,
  UserInit,
  Revocation,
  RevocationInit,
  Revocations,
  RevocationsInit,
  Users,
  UsersInit,
} from "@rhea/proto";
export type { HistoryCalls } from "./history/history-calls.js";
export type { HistoryScanOptions, KeyVersion, KeyVersions, PastEntry } from "./history/read-history.js";
export type { Rollback, RollbackChange, RollbackRequest } from "./history/rollback.js";
