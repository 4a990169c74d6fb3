/**
 * The table of RPC methods: paths, codecs and allowed roles. Each entry structurally implements common's `RpcMethod`.
 */
import * as pb from "../gen/rhea.js";
import { KEYSPACE_LOAD_LIMITS, KEYSPACE_SETTINGS } from "./keyspaces.js";
import { hasManyFields } from "./request-parts.js";
import { toBytes } from "./to-bytes.js";

/** The roles that a certificate can carry; see docs/operating/security.md. */
export type Role = "store" | "pd" | "operator" | "admin" | "client" | "same role";

/** Administrators and the operator. */
const ADMINS = ["operator", "admin"] as const;
/**
 * Administrators of PD's own cluster (the host), but not of other clusters that share it (guests). It must be a copy:
 * `method` compares these lists by identity to derive a method's port, size limit and access for guests, so pass the
 * constant itself and not an equal list.
 */
const HOST_ADMINS = [...ADMINS] as const;
/** The roles that access data and look up routes. */
const USERS = ["client", ...ADMINS] as const;
const STORES = ["store"] as const;
const MEMBERS = ["pd"] as const;
const EVERYBODY = [...USERS, ...STORES, ...MEMBERS] as const;
/** Stores among each other, and members of PD among each other. */
const SAME_ROLE = ["same role"] as const;

/** An RPC method's access rules and codecs. */
export interface Method<Req, Res, ReqMessage = Req, ResMessage = Res> {
  readonly path: string;
  readonly kind: "unary" | "stream";
  /** The roles that may call it. "same role" means the server's own. */
  readonly callers: readonly Role[];
  /** Whether it is served on raft's port alone. */
  readonly isForPeers: boolean;
  /** Whether guest clusters may call it, for their own data. */
  readonly isForGuests: boolean;
  readonly maxRequestBytes: number;
  encodeRequest(message: Req): Uint8Array;
  decodeRequest(bytes: Uint8Array): ReqMessage;
  encodeResponse(message: Res): Uint8Array;
  decodeResponse(bytes: Uint8Array): ResMessage;
}

const ADMIN_REQUEST_BYTES = 2 << 20;

/** Above the usual size limit, a request must have few fields, which bounds the memory of decoding it. */
function decodeManageRequest(bytes: Uint8Array): pb.ManageKeyspaceRequest {
  // Field numbers of ManageKeyspaceRequest: settings (with client_cas and client_names), and auth.
  const settingsAndAuth = { 5: { 4: {}, 9: {} }, 20: {} };
  if (bytes.length > ADMIN_REQUEST_BYTES && hasManyFields(bytes, settingsAndAuth, KEYSPACE_LOAD_LIMITS.rows))
    throw new RangeError(`a request of ${bytes.length} bytes may have ${KEYSPACE_LOAD_LIMITS.rows} fields`);
  return pb.ManageKeyspaceRequest.decode(bytes);
}

/** Decoding takes time, and up to a hundred times a message's size in memory. */
function maxRequestBytes(kind: "unary" | "stream", callers: readonly Role[]): number {
  // A user's unary request has at most two keys. An administrator's largest request is the list of users.
  if (kind === "unary" && callers.includes("client")) return 16 << 10;
  return callers === ADMINS || callers === HOST_ADMINS ? ADMIN_REQUEST_BYTES : 16 << 20;
}

function method<Req, ReqInit, Res, ResInit>(
  path: string,
  kind: "unary" | "stream",
  request: pb.MessageCodec<Req, ReqInit>,
  response: pb.MessageCodec<Res, ResInit>,
  callers: readonly Role[],
) {
  return {
    path,
    kind,
    callers,
    // Raft and membership have a port of their own.
    isForPeers: callers === SAME_ROLE || path.startsWith("/rhea.Cli/"),
    isForGuests: path.startsWith("/rhea.Pd/") && callers !== MEMBERS && callers !== HOST_ADMINS,
    maxRequestBytes: maxRequestBytes(kind, callers),
    encodeRequest: (message: ReqInit) => toBytes(request, message),
    decodeRequest: (bytes: Uint8Array) => request.decode(bytes),
    encodeResponse: (message: ResInit) => toBytes(response, message),
    decodeResponse: (bytes: Uint8Array) => response.decode(bytes),
  };
}

/** Clients to stores. */
export const KvMethods = {
  Operations: method("/rhea.Kv/Operations", "stream", pb.KvRequests, pb.KvResponses, [...USERS, ...STORES]),
  Routes: method("/rhea.Kv/Routes", "unary", pb.StoreRoutesRequest, pb.StoreRoutesResponse, [...USERS, ...STORES]),
  Revocation: method("/rhea.Kv/Revocation", "unary", pb.RevocationRequest, pb.RevocationResponse, USERS),
  Reclaim: method("/rhea.Kv/Reclaim", "unary", pb.ReclaimRequest, pb.ReclaimResponse, ADMINS),
  TenantLoads: method("/rhea.Kv/TenantLoads", "unary", pb.TenantLoadsRequest, pb.TenantLoadsResponse, ADMINS),
  Kept: method("/rhea.Kv/Kept", "unary", pb.KeptRequest, pb.KeptResponse, ADMINS),
  KeptRows: method("/rhea.Kv/KeptRows", "stream", pb.KeptRowsRequest, pb.KeptRows, ADMINS),
};

/** Region merges: the target's leader to the other stores, and any store about what a merge may have left behind. */
export const MergeMethods = {
  Step: method("/rhea.Merge/Step", "unary", pb.MergeStepRequest, pb.MergeStepResponse, SAME_ROLE),
  Fates: method("/rhea.Merge/Fates", "unary", pb.RegionFatesRequest, pb.RegionFatesResponse, SAME_ROLE),
};

/** Round-trip probes: stores to each other. */
export const LatencyMethods = {
  Ping: method("/rhea.Latency/Ping", "unary", pb.StorePingRequest, pb.StorePingResponse, SAME_ROLE),
};

/** Two-phase commit, and the locks of snapshot reads: stores to each other. */
export const TransactionMethods = {
  ReadLock: method("/rhea.Transactions/ReadLock", "unary", pb.ReadLockRequest, pb.ReadLockResponse, SAME_ROLE),
  Step: method("/rhea.Transactions/Step", "unary", pb.TxnStepRequest, pb.CommandResult, SAME_ROLE),
  Steps: method("/rhea.Transactions/Steps", "stream", pb.TxnSteps, pb.KvResponses, SAME_ROLE),
  Locate: method("/rhea.Transactions/Locate", "unary", pb.LocateLeaderRequest, pb.LocateLeaderResponse, SAME_ROLE),
};

/** Comparing replicas: stores to each other, and rheactl to the leader's store. */
export const VerifyMethods = {
  Digest: method("/rhea.Verify/Digest", "unary", pb.DigestRequest, pb.DigestResponse, SAME_ROLE),
  Compare: method("/rhea.Verify/Compare", "unary", pb.CompareRequest, pb.CompareResponse, ADMINS),
  Procedures: method("/rhea.Verify/Procedures", "unary", pb.ProceduresRequest, pb.ProceduresResponse, SAME_ROLE),
};

/** Consistent cuts (cluster-wide snapshots): a backup agent to every store. */
export const BackupMethods = {
  Probe: method("/rhea.Backup/Probe", "unary", pb.BackupProbeRequest, pb.BackupProbeResponse, ADMINS),
  Hold: method("/rhea.Backup/Hold", "unary", pb.HoldCutRequest, pb.HoldCutResponse, ADMINS),
  Release: method("/rhea.Backup/Release", "unary", pb.ReleaseCutRequest, pb.ReleaseCutResponse, ADMINS),
  Read: method("/rhea.Backup/Read", "unary", pb.ReadCutRequest, pb.ReadCutResponse, ADMINS),
  Close: method("/rhea.Backup/Close", "unary", pb.CloseCutRequest, pb.CloseCutResponse, ADMINS),
};

/** Keyspaces: administrators to any store, and stores to each other. */
export const KeyspaceMethods = {
  Manage: {
    ...method("/rhea.Keyspaces/Manage", "unary", pb.ManageKeyspaceRequest, pb.KeyspaceInfo, ADMINS),
    // A restore must be able to load the largest value.
    maxRequestBytes: KEYSPACE_SETTINGS.maxRequestBytes.max + (1 << 20),
    decodeRequest: decodeManageRequest,
  },
  Locate: method("/rhea.Keyspaces/Locate", "unary", pb.LocateKeyspaceRequest, pb.LocateKeyspaceResponse, SAME_ROLE),
  Relay: method("/rhea.Keyspaces/Relay", "stream", pb.RelayFrames, pb.RelayFrames, SAME_ROLE),
};

/** Stores, clients, operator and rheactl to PD. */
export const PdMethods = {
  ClusterInfo: method("/rhea.Pd/ClusterInfo", "unary", pb.ClusterInfoRequest, pb.ClusterInfoResponse, EVERYBODY),
  SetClusterConfig: method(
    "/rhea.Pd/SetClusterConfig",
    "unary",
    pb.SetClusterConfigRequest,
    pb.SetClusterConfigResponse,
    ADMINS,
  ),
  ChangeUser: method("/rhea.Pd/ChangeUser", "unary", pb.ChangeUserRequest, pb.ChangeUserResponse, ADMINS),
  GetUsage: method("/rhea.Pd/GetUsage", "unary", pb.GetUsageRequest, pb.GetUsageResponse, USERS),
  SetRestore: method("/rhea.Pd/SetRestore", "unary", pb.SetRestoreRequest, pb.SetRestoreResponse, ADMINS),
  InitCluster: method("/rhea.Pd/InitCluster", "unary", pb.InitClusterRequest, pb.InitClusterResponse, ADMINS),
  ClaimRestore: method("/rhea.Pd/ClaimRestore", "unary", pb.ClaimRestoreRequest, pb.ClaimRestoreResponse, ADMINS),
  RaiseTimestamps: method(
    "/rhea.Pd/RaiseTimestamps",
    "unary",
    pb.RaiseTimestampsRequest,
    pb.RaiseTimestampsResponse,
    ADMINS,
  ),
  Bootstrap: method("/rhea.Pd/Bootstrap", "unary", pb.BootstrapRequest, pb.BootstrapResponse, STORES),
  AllocId: method("/rhea.Pd/AllocId", "unary", pb.AllocIdRequest, pb.AllocIdResponse, STORES),
  PutStore: method("/rhea.Pd/PutStore", "unary", pb.PutStoreRequest, pb.PutStoreResponse, STORES),
  Heartbeats: method("/rhea.Pd/Heartbeats", "stream", pb.StoreToPd, pb.PdToStore, STORES),
  PlaceKeyspace: method("/rhea.Pd/PlaceKeyspace", "unary", pb.PlaceKeyspaceRequest, pb.PlaceKeyspaceResponse, [
    ...STORES,
    ...ADMINS,
  ]),
  Timestamps: {
    ...method("/rhea.Pd/Timestamps", "stream", pb.TimestampsRequest, pb.TimestampsResponse, USERS),
    maxRequestBytes: 1 << 10,
  },
  GetRegion: method("/rhea.Pd/GetRegion", "unary", pb.GetRegionRequest, pb.GetRegionResponse, USERS),
  ScanRegions: method("/rhea.Pd/ScanRegions", "unary", pb.ScanRegionsRequest, pb.ScanRegionsResponse, USERS),
  GetStores: method("/rhea.Pd/GetStores", "unary", pb.GetStoresRequest, pb.GetStoresResponse, EVERYBODY),
  DrainStore: method("/rhea.Pd/DrainStore", "unary", pb.StoreRequest, pb.StoreResponse, ADMINS),
  CancelDrain: method("/rhea.Pd/CancelDrain", "unary", pb.StoreRequest, pb.StoreResponse, ADMINS),
  RemoveStore: method("/rhea.Pd/RemoveStore", "unary", pb.StoreRequest, pb.StoreResponse, ADMINS),
  ReportDiskLost: method("/rhea.Pd/ReportDiskLost", "unary", pb.ReportDiskLostRequest, pb.StoreResponse, ADMINS),
  BeginAnew: method("/rhea.Pd/BeginAnew", "unary", pb.BeginAnewRequest, pb.BeginAnewResponse, STORES),
  AnnounceStore: method("/rhea.Pd/AnnounceStore", "unary", pb.AnnounceStoreRequest, pb.RecoveryAck, STORES),
  LocateStores: method("/rhea.Pd/LocateStores", "unary", pb.LocateStoresRequest, pb.LocateStoresResponse, ADMINS),
  CommitRecovery: method("/rhea.Pd/CommitRecovery", "unary", pb.CommitRecoveryRequest, pb.RecoveryAck, ADMINS),
  EvictLeaders: method("/rhea.Pd/EvictLeaders", "unary", pb.EvictLeadersRequest, pb.StoreResponse, ADMINS),
  SetStoreLabels: method("/rhea.Pd/SetStoreLabels", "unary", pb.SetStoreLabelsRequest, pb.StoreResponse, ADMINS),
  AddOperation: method("/rhea.Pd/AddOperation", "unary", pb.AddOperationRequest, pb.AddOperationResponse, ADMINS),
  ListOperations: method(
    "/rhea.Pd/ListOperations",
    "unary",
    pb.ListOperationsRequest,
    pb.ListOperationsResponse,
    ADMINS,
  ),
  CancelOperation: method(
    "/rhea.Pd/CancelOperation",
    "unary",
    pb.CancelOperationRequest,
    pb.AddOperationResponse,
    ADMINS,
  ),
  AddMember: method("/rhea.Pd/AddMember", "unary", pb.AddMemberRequest, pb.AddMemberResponse, MEMBERS),
  AnnounceMember: method(
    "/rhea.Pd/AnnounceMember",
    "unary",
    pb.AnnounceMemberRequest,
    pb.AnnounceMemberResponse,
    MEMBERS,
  ),
  GetMembers: method("/rhea.Pd/GetMembers", "unary", pb.GetMembersRequest, pb.GetMembersResponse, HOST_ADMINS),
  RemoveMember: method("/rhea.Pd/RemoveMember", "unary", pb.MemberRequest, pb.MemberResponse, HOST_ADMINS),
  TransferPdLeader: method("/rhea.Pd/TransferPdLeader", "unary", pb.MemberRequest, pb.MemberResponse, HOST_ADMINS),
  AddGuest: method("/rhea.Pd/AddGuest", "unary", pb.AddGuestRequest, pb.GuestsResponse, HOST_ADMINS),
  RemoveGuest: method("/rhea.Pd/RemoveGuest", "unary", pb.RemoveGuestRequest, pb.GuestsResponse, HOST_ADMINS),
  ListGuests: method("/rhea.Pd/ListGuests", "unary", pb.ListGuestsRequest, pb.GuestsResponse, HOST_ADMINS),
  RebuildRecords: method(
    "/rhea.Pd/RebuildRecords",
    "unary",
    pb.RebuildRecordsRequest,
    pb.RebuildRecordsResponse,
    ADMINS,
  ),
};

/** Forced recovery: administrators to stores. */
export const RecoveryMethods = {
  Report: method("/rhea.Recovery/Report", "unary", pb.StoreReportRequest, pb.StoreReport, ADMINS),
  Enter: method("/rhea.Recovery/Enter", "unary", pb.EnterRecoveryRequest, pb.RecoveryAck, ADMINS),
  Repair: method("/rhea.Recovery/Repair", "unary", pb.RepairReplicasRequest, pb.RecoveryAck, ADMINS),
  Abort: method("/rhea.Recovery/Abort", "unary", pb.StoreReportRequest, pb.RecoveryAck, ADMINS),
  Commit: method("/rhea.Recovery/Commit", "unary", pb.StoreReportRequest, pb.RecoveryAck, ADMINS),
  Leave: method("/rhea.Recovery/Leave", "unary", pb.LeaveRecoveryRequest, pb.RecoveryAck, ADMINS),
};

/** Raft hosts to each other. */
export const RaftMethods = {
  Messages: method("/rhea.Raft/Messages", "stream", pb.RaftBatch, pb.RaftBatchReply, SAME_ROLE),
  Snapshot: method("/rhea.Raft/Snapshot", "stream", pb.SnapshotChunk, pb.SnapshotReply, SAME_ROLE),
  Admission: method("/rhea.Raft/Admission", "unary", pb.AdmissionRequest, pb.AdmissionResponse, SAME_ROLE),
  EndWait: method("/rhea.Raft/EndWait", "unary", pb.EndWaitRequest, pb.EndWaitResponse, ADMINS),
};

/**
 * CliService: administration of one group, at the host that leads it; ResetPeers, Snapshot and GetLeader at any of its
 * hosts.
 */
export const CliMethods = {
  AddPeer: method("/rhea.Cli/AddPeer", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  RemovePeer: method("/rhea.Cli/RemovePeer", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  ChangePeers: method("/rhea.Cli/ChangePeers", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  ResetPeers: method("/rhea.Cli/ResetPeers", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  AddLearners: method("/rhea.Cli/AddLearners", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  RemoveLearners: method("/rhea.Cli/RemoveLearners", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  ResetLearners: method("/rhea.Cli/ResetLearners", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  LearnerToFollower: method("/rhea.Cli/LearnerToFollower", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  TransferLeader: method("/rhea.Cli/TransferLeader", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  Snapshot: method("/rhea.Cli/Snapshot", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  GetLeader: method("/rhea.Cli/GetLeader", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  GetPeers: method("/rhea.Cli/GetPeers", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  GetAlivePeers: method("/rhea.Cli/GetAlivePeers", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  GetLearners: method("/rhea.Cli/GetLearners", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
  GetAliveLearners: method("/rhea.Cli/GetAliveLearners", "unary", pb.CliRequest, pb.CliResponse, ADMINS),
};
