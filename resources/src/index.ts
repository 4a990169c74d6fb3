/** The types, schemas and rules of Rhea's custom resources, and the validation of manifests without an API server. */
export {
  dataDocuments,
  isData,
  sourceRefOf,
  sourceRefsOf,
  type DataDocument,
  type SourceObject,
  type SourceRef,
} from "./api/data-documents.js";
export { BACKUP_KIND, type RheaBackup, type RheaBackupSpec, type RheaBackupStatus } from "./api/gen/rhea-backup.js";
export {
  API_VERSION,
  CEL_RULES,
  KIND,
  RHEA_CLUSTER_SCHEMA,
  type AuditSpec,
  type AutoscaleSpec,
  type BackupLocation,
  type BackupSpec,
  type BlockedStatus,
  type CelRule,
  type ChangelogSpec,
  type ClusterBackupStatus,
  type Condition,
  type EtcdServiceSpec,
  type EtcdSpec,
  type GatewaySpec,
  type IssuerRef,
  type MergeSpec,
  type MetadataSpec,
  type PauseSpec,
  type PdMemberStatus,
  type PdSpec,
  type PlannedAction,
  type PluginsSpec,
  type PodTemplate,
  type ProceduresSpec,
  type RaftSpec,
  type ResourceLimits,
  type RheaCluster,
  type RheaClusterSpec,
  type RheaClusterStatus,
  type StorageSpec,
  type TeamsEdit,
  type TeamsSpec,
  type TeamsStatus,
  type TlsSpec,
  type RolloutSpec,
  type RolloutStatus,
  type RolloutWindow,
  type StandbyStatus,
  type StoreStatus,
  type StoresSpec,
  type Toleration,
  type UserSpec,
} from "./api/gen/rhea-cluster.js";
export {
  DATA_CEL_RULES,
  DATA_KIND,
  type DataRuleViolations,
  type RheaData,
  type RheaDataSpec,
  type RheaDataStatus,
} from "./api/gen/rhea-data.js";
export {
  KEYSPACE_CEL_RULES,
  KEYSPACE_KIND,
  type RheaKeyspace,
  type RheaKeyspaceSpec,
  type RheaKeyspaceStatus,
} from "./api/gen/rhea-keyspace.js";
export {
  RHEA_STORE_SCHEMA,
  STORE_CEL_RULES,
  STORE_KIND,
  type RheaStore,
  type RheaStoreSpec,
  type RheaStoreStatus,
} from "./api/gen/rhea-store.js";
export {
  USER_CEL_RULES,
  USER_KIND,
  type RheaUser,
  type RheaUserSpec,
  type RheaUserStatus,
} from "./api/gen/rhea-user.js";
export {
  clusterNamespaceOf,
  isCrossNamespace,
  isKeyspaceOf,
  keyspaceNameOf,
  namespaceProblem,
  reservedNameProblem,
} from "./api/keyspace-name.js";
export {
  isMap,
  issueAt,
  labelOf,
  readManifests,
  refuseIssues,
  ruleIssues,
  textAt,
  type Manifest,
} from "./api/manifests.js";
export { exactQuantity, quantityBytes, quantityValue, roundedQuantity } from "./api/quantity.js";
export { brokenRules, valueAt } from "./api/rules.js";
export {
  dataSchemaIssues,
  keyspaceSchemaIssues,
  schemaIssues,
  storeSchemaIssues,
  userSchemaIssues,
} from "./api/schema-check.js";
export { describeBlocked } from "./api/blocked-text.js";
export { describeRollout } from "./api/rollout-text.js";
export { describeStandby } from "./api/standby-text.js";
