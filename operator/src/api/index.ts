/**
 * api: adds defaults, process settings and local cluster files to the custom resources of `@rhea/resources`, whose
 * types it passes on. It knows nothing of a running cluster.
 */
/** @public Released. */
export { parseManifests, type ClusterManifests } from "./cluster-file.js";
export { fieldsWithoutLocalEffect, resolveLocalCluster } from "./local-fields.js";
export {
  asFlags,
  asTexts,
  asYaml,
  auditSettings,
  clusterSettings,
  gatewaySettings,
  pdSettings,
  restartSettings,
  storeSettings,
} from "./process-settings.js";
export type { ProcessSettings } from "./process-settings.js";
export { revocationTimeMs, podOf, resolveCluster } from "./resolve.js";
export type { DesiredCluster, DesiredEtcd, DesiredGateway, DesiredPod, DesiredStorage } from "./resolve.js";
export { secretsOf, type SecretTexts } from "./backup-secrets.js";
export { routeDnsNames, routeSettings } from "./keyspace-routes.js";
export {
  API_VERSION,
  BACKUP_KIND,
  KEYSPACE_KIND,
  KIND,
  STORE_KIND,
  clusterNamespaceOf,
  dataDocuments,
  describeStandby,
  isCrossNamespace,
  keyspaceNameOf,
  namespaceProblem,
  quantityBytes,
  readManifests,
  reservedNameProblem,
  sourceRefOf,
  type BackupLocation,
  type BackupSpec,
  type BlockedStatus,
  type ClusterBackupStatus,
  type Condition,
  type DataDocument,
  type MetadataSpec,
  type PdMemberStatus,
  type PlannedAction,
  type PodTemplate,
  type RheaBackupSpec,
  type RheaBackupStatus,
  type RheaCluster,
  type RheaClusterSpec,
  type RheaClusterStatus,
  type RheaDataSpec,
  type RheaDataStatus,
  type RheaKeyspace,
  type RheaKeyspaceSpec,
  type RheaKeyspaceStatus,
  type RheaStore,
  type RheaStoreSpec,
  type RheaStoreStatus,
  type StandbyStatus,
  type StoreStatus,
} from "@rhea/resources";
