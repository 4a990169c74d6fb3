/**
 * How each RPC of the stores and PD appears in the audit log. A method without a row does not compile. The log may name
 * users and keys, but never values or password hashes, so a rule must not record a whole request.
 */
import type { AuditTarget } from "@rhea/common";
import * as pb from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";

/**
 * Picks the arguments to record. Undefined: the call gets a line only if it is denied. A rule also sees malformed
 * requests, and must not throw: its error would replace the response, and the line would be lost.
 */
type Rule<Request> = (request: Request) => AuditTarget | undefined;

interface Method {
  readonly path: string;
  decodeRequest(bytes: Uint8Array): unknown;
}

function service<Methods extends Record<string, Method>>(
  methods: Methods,
  rules: NoInfer<{ [Name in keyof Methods]: Rule<ReturnType<Methods[Name]["decodeRequest"]>> }>,
): (readonly [string, Rule<unknown>])[] {
  return Object.entries(methods).map(([name, { path }]) => [path, rules[name] as Rule<unknown>]);
}

/** Changes no user data or configuration. */
const READ = (): undefined => undefined;
/** Only stores and PD members may call it. */
const INTERNAL = READ;

const isDefault = (value: unknown): boolean =>
  Array.isArray(value) || value instanceof Uint8Array
    ? value.length === 0
    : value === null || value === 0 || value === "" || value === false;

/** Records the named fields, unless they have protobuf's default. */
const fields =
  <Name extends string>(...names: Name[]) =>
  (request: Readonly<Record<NoInfer<Name>, unknown>>): AuditTarget => ({
    details: Object.fromEntries(names.filter((name) => !isDefault(request[name])).map((name) => [name, request[name]])),
  });

const ofStore = fields("storeId", "force", "origin");
const ofGroup = fields("groupId", "peer", "peers");
const ACTIONS = new Map(Object.entries(pb.KeyspaceAction).map(([name, action]) => [action, name]));

function manageKeyspace(request: pb.ManageKeyspaceRequest): AuditTarget | undefined {
  const { name, action, settings, keys } = request;
  if (action === pb.KeyspaceAction.KEYSPACE_DESCRIBE) return undefined;
  const details = {
    action: ACTIONS.get(action)?.replace("KEYSPACE_", "").toLowerCase(),
    ...fields("owner", "user", "forLoading", "replacesId", "follows", "cutoverId", "revision")(request).details,
    settings: settings && { ...settings, clientCas: settings.clientCas?.certificates.length },
  };
  if (action === pb.KeyspaceAction.KEYSPACE_COMPARE) return { keyspace: name, read: true, details };
  return { keyspace: name, keys: loadedKeys(keys), details };
}

/** One line for each reader, which block 0 opens. */
function readCut(request: pb.ReadCutRequest): AuditTarget | undefined {
  return request.blockIndex === 0
    ? { ...fields("cutId", "regionId", "sinceRevision")(request), read: true }
    : undefined;
}

/** None if the store refuses the rows as too many or malformed. */
function loadedKeys(rows: readonly Uint8Array[]): Uint8Array[] {
  try {
    return rows.length > pb.KEYSPACE_LOAD_LIMITS.rows ? [] : rows.map((row) => KeyValue.decode(row).key);
  } catch {
    return [];
  }
}

/** By path. */
export const METHOD_RULES: ReadonlyMap<string, Rule<unknown>> = new Map([
  ...service(pb.KvMethods, {
    // StreamAudit records each operation.
    Operations: () => undefined,
    Routes: READ,
    Revocation: READ,
    Reclaim: ({ start }) => (start ? {} : undefined),
    TenantLoads: READ,
    Kept: ({ id, drop, keepMs }) => (id === 0 ? undefined : { details: { id, drop, keepMs } }),
    // auditedNet records it when the stream opens.
    KeptRows: () => undefined,
  }),
  ...service(pb.LatencyMethods, { Ping: INTERNAL }),
  ...service(pb.MergeMethods, { Step: INTERNAL, Fates: INTERNAL }),
  ...service(pb.TransactionMethods, { ReadLock: INTERNAL, Step: INTERNAL, Steps: INTERNAL, Locate: INTERNAL }),
  ...service(pb.VerifyMethods, { Digest: INTERNAL, Procedures: INTERNAL, Compare: fields("regionId") }),
  // The backup agent takes a cut every few seconds, and then reads the regions that have changed.
  ...service(pb.BackupMethods, { Probe: READ, Hold: READ, Release: READ, Read: readCut, Close: READ }),
  ...service(pb.KeyspaceMethods, { Manage: manageKeyspace, Locate: INTERNAL, Relay: INTERNAL }),
  ...service(pb.PdMethods, {
    ClusterInfo: READ,
    Timestamps: READ,
    GetRegion: READ,
    ScanRegions: READ,
    GetStores: READ,
    GetUsage: READ,
    LocateStores: READ,
    ListOperations: READ,
    GetMembers: READ,
    ListGuests: READ,
    Bootstrap: INTERNAL,
    AllocId: INTERNAL,
    PutStore: INTERNAL,
    Heartbeats: INTERNAL,
    PlaceKeyspace: INTERNAL,
    BeginAnew: INTERNAL,
    AnnounceStore: INTERNAL,
    AnnounceMember: INTERNAL,
    SetClusterConfig: fields("config"),
    ChangeUser: fields("put", "remove"),
    SetRestore: fields("backup", "end", "force", "hasStandby", "isDrill"),
    InitCluster: () => ({}),
    ClaimRestore: fields("step", "epoch"),
    RaiseTimestamps: fields("physicalMs"),
    DrainStore: ofStore,
    CancelDrain: ofStore,
    RemoveStore: ofStore,
    ReportDiskLost: fields("storeId", "origin"),
    CommitRecovery: ({ lost }) => ({ details: { lost: lost.map(({ storeId }) => storeId) } }),
    EvictLeaders: fields("storeId", "ttlMs", "release", "origin"),
    SetStoreLabels: fields("storeId", "labels", "origin"),
    AddOperation: fields(
      "kind",
      "regionId",
      "storeId",
      "fromStoreId",
      "peerId",
      "targetRegionId",
      "splitKey",
      "furtherSplitKeys",
      "origin",
    ),
    CancelOperation: fields("operationId", "origin"),
    AddMember: fields("name", "address"),
    RemoveMember: fields("name", "origin"),
    TransferPdLeader: fields("name", "origin"),
    AddGuest: fields("guestId", "name", "origin"),
    RemoveGuest: fields("guestId", "force", "origin"),
    RebuildRecords: (request) => (request.preview ? undefined : fields("incomplete", "origin")(request)),
  }),
  ...service(pb.RecoveryMethods, {
    Report: READ,
    Enter: fields("storeId"),
    Repair: ({ storeId, reset, discard }) => ({
      details: { storeId, reset, discard: discard.map(({ regionId }) => regionId) },
    }),
    Abort: fields("storeId"),
    Commit: fields("storeId"),
    Leave: fields("storeId", "lost"),
  }),
  ...service(pb.RaftMethods, {
    Messages: INTERNAL,
    Snapshot: INTERNAL,
    Admission: INTERNAL,
    EndWait: fields("storeId", "origin"),
  }),
  ...service(pb.CliMethods, {
    AddPeer: ofGroup,
    RemovePeer: ofGroup,
    ChangePeers: ofGroup,
    ResetPeers: ofGroup,
    AddLearners: ofGroup,
    RemoveLearners: ofGroup,
    ResetLearners: ofGroup,
    LearnerToFollower: ofGroup,
    TransferLeader: ofGroup,
    Snapshot: ofGroup,
    GetLeader: READ,
    GetPeers: READ,
    GetAlivePeers: READ,
    GetLearners: READ,
    GetAliveLearners: READ,
  }),
]);
