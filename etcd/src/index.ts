/**
 * etcd: keyspaces, each of which looks like a whole etcd cluster to its clients. A store provides their logs and row
 * storage; this package knows nothing of raft or regions.
 */
export type { Call, CallListener, Authenticator, Session, Status } from "./call.js";
export type {
  Committed,
  Group,
  GroupMember,
  IndexFile,
  LoadedRows,
  RowRange,
  Host,
  KnownStore,
  Proposer,
  Row,
  RowIterator,
  Rows,
} from "./host.js";
export { Keyspaces } from "./keyspaces.js";
export type { Replica } from "./replica/replica.js";
export { leastRevisionOf } from "./state/keyspace-state.js";
export { ROW, ROW_OVERHEAD } from "./state/rows.js";
export type { LiveMemory } from "./memory-pressure.js";
export { parseKeyspaceRoutes, type KeyspaceRoutes } from "./routing/keyspace-routes.js";
