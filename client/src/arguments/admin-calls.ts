/**
 * The signatures of the administrative calls. `withChecks` runs them before each call, by position, so parameters must
 * be listed in the call's order. A string beside a check lists wrong names for that field, which are refused with the
 * right one. Calls that change the cluster refuse `dryRun`, because ignoring it would make the change.
 */
import { RheaError } from "@rhea/common";
import { CLUSTER_SETTINGS, type KeyspaceSettings } from "@rhea/proto";
import {
  arrayOf,
  boolean,
  bytes,
  condition,
  describing,
  flag,
  labels,
  number,
  object,
  optional,
  string,
  unchecked,
  unsigned,
  quantity,
  type Check,
} from "./checks.js";
import { CALL, CALL_FIELDS, DRY_RUN, END_ALIASES, LIMIT_ALIASES, PREFIX, START_ALIASES } from "./data-options.js";
import { exactShape, shape, type Field, type UnsupportedOption } from "./shape.js";
import { asyncCall, generatorCall, syncCall } from "./signature.js";

const change = (fields: Readonly<Record<string, Field>> = {}): Check =>
  shape({ ...fields, origin: string, ...CALL_FIELDS }, [DRY_RUN]);
const CHANGE = change();
const REQUEST = shape(CALL_FIELDS, [DRY_RUN]);
const MISPLACED: readonly UnsupportedOption[] = [
  DRY_RUN,
  { names: "timeoutMs timeout signal", advice: "pass timeoutMs and signal in the next argument" },
];

const GRANT_FIELDS = exactShape(
  { prefix: [string, `${PREFIX[1]} prefixes key start range`], allKeys: [boolean, "all"], access: string },
  [],
  ["access"],
);
/** PD stores a grant of all keys as one with an empty prefix, which an unset variable would give too. */
const GRANT = describing(GRANT_FIELDS.fields, (grant, path) => {
  GRANT_FIELDS(grant, path);
  const { prefix, allKeys } = grant as { readonly prefix?: string | null; readonly allKeys?: boolean | null };
  if (Boolean(prefix) !== (allKeys === true)) return;
  throw new RheaError("INVALID_ARGUMENT", `${path} needs exactly one of a prefix that is not empty and allKeys: true`);
});
const USER = exactShape(
  {
    name: string,
    grants: [arrayOf(GRANT), "grant"],
    weight: number,
    quotaBytes: quantity,
    sharedQuota: exactShape({ prefix: string, bytes: quantity }, [], ["prefix"]),
    subjects: exactShape({ ids: arrayOf(number) }),
  },
  [],
  ["name"],
);
const SETTING_TYPES = { integer: number, boolean: flag, string };
const CLUSTER_CONFIG = exactShape(
  {
    ...Object.fromEntries(
      Object.entries(CLUSTER_SETTINGS).map(([name, { type, key }]): [string, Field] => [
        name,
        [SETTING_TYPES[type], `${key} ${key.replace(/.*\./, "")}`],
      ]),
    ),
    replicas: [number, "maxReplicas replicationFactor"],
    logLevel: string,
    revocations: exactShape(
      { list: arrayOf(exactShape({ role: string, name: string, beforeMs: unsigned })) },
      [],
      ["list"],
    ),
    users: exactShape({ list: arrayOf(USER) }, [], ["list"]),
  },
  [
    ...MISPLACED,
    { names: "region merge schedule config", advice: "settings are not nested; use names such as regionMaxBytes" },
  ],
);
const OPERATION = shape(
  {
    kind: [string, "type"],
    regionId: [unsigned, "region"],
    storeId: [unsigned, "store to toStore toStoreId targetStoreId"],
    fromStoreId: [unsigned, "from fromStore sourceStoreId"],
    peerId: unsigned,
    splitKey: [unchecked, "key keys at"],
    targetRegionId: [unsigned, "into targetRegion"],
    origin: string,
    reason: string,
  },
  [DRY_RUN],
  ["kind", "regionId"],
);
const GUEST = shape(
  { clusterId: unchecked, name: string, authorities: [string, "ca caFile authority"], hasData: flag, origin: string },
  MISPLACED,
);
const REGIONS = shape(
  {
    prefix: PREFIX,
    startKey: [bytes, `key ${START_ALIASES}`],
    endKey: [bytes, END_ALIASES],
    limit: [unsigned, LIMIT_ALIASES],
    withHealth: [flag, "health includeHealth"],
    ...CALL_FIELDS,
  },
  [{ names: "regionId storeId", advice: "regions are selected by key; filter the result" }],
);
const OPERATIONS = shape({
  includeFinished: [flag, "finished all"],
  regionId: [unsigned, "region"],
  operationId: [unsigned, "id"],
  limit: [unsigned, LIMIT_ALIASES],
  ...CALL_FIELDS,
});

const RECOVERY = shape(
  {
    lost: arrayOf(unchecked),
    fromCopies: flag,
    confirmed: condition(object),
    revisionMargin: number,
    sequenceMargin: number,
  },
  [DRY_RUN],
);

const query = asyncCall({ options: CALL });
const storeChange = asyncCall({ storeId: unsigned, options: CHANGE });
const restoreChange = asyncCall({ backup: string, options: shape({ force: flag, ...CALL_FIELDS }, [DRY_RUN]) });
const memberChange = asyncCall({ name: string, options: CHANGE });

export const ADMIN_CALLS = {
  clusterInfo: query,
  setClusterConfig: asyncCall({ config: CLUSTER_CONFIG, options: REQUEST }),
  userUsage: query,
  putUser: asyncCall({ user: USER, options: REQUEST }),
  deleteUser: asyncCall({ name: string, options: REQUEST }),
  stores: asyncCall({
    options: shape({ includeTombstones: [flag, "includeTombstone tombstones all"], ...CALL_FIELDS }),
  }),
  drainStore: storeChange,
  cancelDrain: storeChange,
  removeStore: asyncCall({ storeId: unsigned, options: change({ force: flag }) }),
  reportDiskLost: asyncCall({ storeId: unsigned, report: change({ reason: string }) }),
  evictLeaders: asyncCall({
    storeId: unsigned,
    options: change({ ttlMs: [quantity, "duration lease"], release: flag }),
  }),
  releaseLeaders: storeChange,
  setStoreLabels: asyncCall({ storeId: unsigned, labels, options: CHANGE }),
  members: query,
  removeMember: memberChange,
  transferPdLeader: memberChange,
  regions: asyncCall({ options: REGIONS }),
  operations: asyncCall({ options: OPERATIONS }),
  addOperation: asyncCall({ request: OPERATION, options: REQUEST }),
  merge: asyncCall({ regionId: unsigned, options: change({ into: [unsigned, "to target targetRegionId"] }) }),
  cancelOperation: asyncCall({ operationId: unsigned, options: CHANGE }),
  storeWait: asyncCall({ address: string, options: CALL }),
  endStoreWait: asyncCall({ address: string, storeId: unsigned, options: CHANGE }),
  storeSpace: asyncCall({ address: string, options: CALL }),
  reclaim: asyncCall({ address: string, options: CALL }),
  tenantLoads: asyncCall({ address: string, options: CALL }),
  keptOn: syncCall({ address: string }),
  rebuildRecords: asyncCall({
    request: shape(
      { preview: [flag, "dryRun"], incomplete: [flag, "force"], since: condition(quantity), ...CALL_FIELDS },
      [],
      ["preview"],
    ),
  }),
  compareRegion: asyncCall({ regionId: unsigned, options: shape({ ...CALL_FIELDS, isUnthrottled: flag }, [DRY_RUN]) }),
  initCluster: asyncCall({ options: REQUEST }),
  newRestoreEpoch: query,
  claimRestore: asyncCall({
    epoch: unsigned,
    range: shape({ start: bytes, end: bytes }, [], ["start", "end"]),
    options: REQUEST,
  }),
  releaseRestore: asyncCall({ epoch: unsigned, options: REQUEST }),
  beginRestore: restoreChange,
  endRestore: restoreChange,
  raiseTimestamps: asyncCall({ physicalMs: quantity, options: REQUEST }),
  planRecovery: asyncCall({ options: RECOVERY }),
  abortRecovery: asyncCall({}),
  recover: asyncCall({ options: RECOVERY }),
  guests: query,
  addGuest: asyncCall({ guest: GUEST, options: REQUEST }),
  removeGuest: asyncCall({ clusterId: unchecked, options: change({ force: flag }) }),
};

export const RETAINED_DATA_CALLS = {
  keep: asyncCall({ id: unsigned, ms: optional(quantity) }),
  drop: asyncCall({ id: unsigned }),
  rows: generatorCall({ id: unsigned }),
};

const SETTINGS = {
  quotaBytes: [quantity, "quotaBackend"],
  historyMs: [quantity, "retention autoCompactionRetention"],
  progressMs: quantity,
  weight: number,
  maxRequestBytes: quantity,
  maxTxnOps: quantity,
  passwordLogin: flag,
  tokenTtlMs: [quantity, "authTokenTtl"],
  clientNames: shape({ names: arrayOf(string) }, [], ["names"]),
  clientCas: [shape({ certificates: arrayOf(bytes) }, [], ["certificates"]), "clientCa"],
} as const satisfies Record<keyof KeyspaceSettings, Field>;
const NEW_KEYSPACE = shape(
  {
    settings: [exactShape(SETTINGS), "setting"],
    owner: string,
    forLoading: [flag, "loading"],
    replacesId: unsigned,
    originId: unsigned,
    follows: string,
    loadId: string,
  },
  [
    ...MISPLACED,
    {
      names: `quota history ${Object.keys(SETTINGS).join(" ")}`,
      advice: `use settings: { ${Object.keys(SETTINGS).join(", ")} }`,
    },
  ],
);
const KEYSPACE_CHANGE = exactShape({ ...SETTINGS, owner: string }, [
  ...MISPLACED,
  { names: "settings", advice: "give the settings directly, such as { quotaBytes }" },
]);
const ROWS = shape(
  { leases: arrayOf(bytes), keys: [arrayOf(bytes), "kvs entries"], endedLeases: arrayOf(bytes) },
  MISPLACED,
);
const position = shape({ revision: unsigned, sub: unsigned });
const CHANGES = shape({ position, keys: arrayOf(bytes), revision: unsigned, compactedRevision: unsigned }, MISPLACED);
const EXPECTED = shape({ revision: unsigned, keys: arrayOf(bytes), keyCount: unsigned }, MISPLACED, ["revision"]);
const AUTH = shape({ isEnabled: flag, revision: unsigned, users: arrayOf(bytes), roles: arrayOf(bytes) }, MISPLACED);
const keyspace = shape({ name: string, id: unsigned }, [], ["name", "id"]);

export const KEYSPACE_CALLS = {
  create: asyncCall({ name: string, keyspace: optional(NEW_KEYSPACE), options: REQUEST }),
  describe: asyncCall({ name: string, options: CALL }),
  describeWithAuth: asyncCall({ name: string, options: CALL }),
  names: asyncCall({ options: shape(CALL_FIELDS, [{ names: "prefix limit", advice: "filter the result" }]) }),
  configure: asyncCall({ keyspace, change: KEYSPACE_CHANGE, options: REQUEST }),
  delete: asyncCall({ keyspace, options: REQUEST }),
  load: asyncCall({ keyspace, rows: ROWS, options: REQUEST }),
  replay: asyncCall({ keyspace, changes: CHANGES, options: REQUEST }),
  compare: asyncCall({ keyspace, expected: EXPECTED, options: REQUEST }),
  setCutover: asyncCall({ keyspace, cutoverId: optional(unsigned), options: REQUEST }),
  loadAuth: asyncCall({ keyspace, auth: AUTH, options: REQUEST }),
  setPasswordHash: asyncCall({ keyspace, user: string, hash: string, options: REQUEST }),
  open: asyncCall({ keyspace, revision: unsigned, options: REQUEST }),
};
