/**
 * api: the custom resources. Types, schemas and CEL rules are generated from `crds/*.yaml`. This folder adds defaulting, and for local clusters, which
 * have no API server, the parsing and validation of manifests. It knows nothing of a running cluster.
 */
/** @public Released. */
export { parseClusterFile } from "./cluster-file.js";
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
export { podOf, resolveCluster } from "./resolve.js";
export type { DesiredCluster, DesiredEtcd, DesiredGateway, DesiredPod, DesiredStorage } from "./resolve.js";
export { API_VERSION, KIND } from "./gen/rhea-cluster.js";
export { STORE_KIND } from "./gen/rhea-store.js";
export type {
  BackupLocation,
  BackupSpec,
  ClusterBackupStatus,
  BlockedStatus,
  Condition,
  MetadataSpec,
  PdMemberStatus,
  PlannedAction,
  PodTemplate,
  RheaCluster,
  RheaClusterSpec,
  RheaClusterStatus,
  StoreStatus,
} from "./gen/rhea-cluster.js";
export { KEYSPACE_KIND } from "./gen/rhea-keyspace.js";
export type { RheaKeyspace, RheaKeyspaceSpec, RheaKeyspaceStatus } from "./gen/rhea-keyspace.js";
export { quantityBytes } from "./quantity.js";
export type { RheaStore, RheaStoreSpec, RheaStoreStatus } from "./gen/rhea-store.js";
export {
  clusterNamespaceOf,
  isCrossNamespace,
  keyspaceNameOf,
  namespaceProblem,
  reservedNameProblem,
} from "./keyspace-name.js";
export { BACKUP_KIND } from "./gen/rhea-backup.js";
export type { RheaBackupSpec, RheaBackupStatus } from "./gen/rhea-backup.js";
export { secretsOf, type SecretTexts } from "./backup-secrets.js";
export { routeDnsNames, routeSettings } from "./keyspace-routes.js";
export { dataDocuments, sourceRefOf, type DataDocument, type SourceObject, type SourceRef } from "./data-documents.js";
export type { RheaDataSpec, RheaDataStatus } from "./gen/rhea-data.js";
export { readManifests } from "./manifests.js";
