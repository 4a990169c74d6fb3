/**
 * specs: pure builders of a cluster's Kubernetes objects, from the defaulted RheaCluster. `platforms/kubernetes`
 * decides when to write them.
 */
export {
  CLUSTER_ID_ANNOTATION,
  CLUSTER_LABEL,
  COMPONENT_LABEL,
  INITIALISED_ANNOTATION,
  INITIAL_STATE_ANNOTATION,
  POD_SETTINGS_ANNOTATION,
  LOG_VOLUME_ANNOTATION,
  CREATED_EMPTY_ANNOTATION,
  MANAGED_BY,
  MANAGER,
  NEXT_ORDINAL_ANNOTATION,
  CLUSTER_KEY_ANNOTATION,
  PORTS,
  RESTARTED_AT_ANNOTATION,
  DEFAULT_CLASS,
  EXPANDED_AT_ANNOTATION,
  EXPANDED_TO_ANNOTATION,
  REQUESTED_CLASS_ANNOTATION,
  REQUESTED_SIZE_ANNOTATION,
  caSecretName,
  claimAnnotations,
  claimName,
  clientSecretName,
  etcdHost,
  etcdUrl,
  gatewayHost,
  gatewayName,
  legacyClusterId,
  guestOwner,
  isCopiedFrom,
  isGuestOwner,
  labelsOf,
  memberAddress,
  memberHost,
  annotatedClusterId,
  annotatedSourceIds,
  ordinalOf,
  ownedBy,
  ownMetadataOf,
  pdTrustSecretName,
  selectorOf,
  serviceAddress,
  serviceHost,
  serviceName,
  gatewaySecretsFor,
  gatewayShardNames,
  tlsSecretName,
  tokenAudience,
  gatewayUserSecretName,
  isGatewayUserSecret,
  userSecretName,
} from "./identity.js";
export type { ClusterIdentity, Component } from "./identity.js";
export {
  describeDifference,
  gatewayPodSettingsOf,
  hasSameTemplate,
  podSettingsOf,
  parsePodSettings,
} from "./pod-settings.js";
export type { PodSettings } from "./pod-settings.js";
export { buildDisruptionBudget, buildGatewayDisruptionBudget } from "./disruption-budget.js";
export {
  KEYSPACE_CLUSTER_LABEL,
  KEYSPACE_CLUSTER_NAMESPACE_LABEL,
  KEYSPACE_FINALIZER,
  KEYSPACE_ID_ANNOTATION,
  KEYSPACE_LABEL,
  clientFilesOfKeyspace,
  keyspaceLabels,
  keyspaceOwner,
  keyspaceSecretNames,
} from "./keyspace.js";
export { buildBackupNetworkPolicy, buildGatewayNetworkPolicy, buildNetworkPolicy } from "./network-policy.js";
export { buildPdPod, joinsOthers } from "./pd-pod.js";
export { allowedHostsOf, withPlacement } from "./placement.js";
export { buildRheaStore } from "./rhea-store.js";
export { buildSecret, clientFiles, retainedSecretAnnotations, secretData, secretTexts } from "./secrets.js";
export { buildEtcdService, buildGatewayService, buildService } from "./services.js";
export { buildStorePod } from "./store-pod.js";
export { USER_KEYS_ANNOTATION, hasSameUserKeys, metadataPatch, withUserMetadata } from "./user-metadata.js";
export { PRUNE_PROTECTION, buildVolumeClaim, extraClaimMetadata } from "./volume-claim.js";
export { describePullChange } from "./image-pull.js";
export { podMetadataPatch } from "./pod-metadata.js";
export { mergeTemplate } from "./pod-template.js";
export { AGENT_PORT, JOB_ANNOTATION, buildBackupPod } from "./backup-pod.js";
export {
  CANARY_LABEL,
  buildGatewayDeployment,
  buildGatewayServiceAccount,
  buildGatewayTemplate,
  canaryName,
  fitsCluster,
  recordedGatewayOf,
  type RecordedGateway,
} from "./gateway-deployment.js";
export {
  podInputOf,
  revisionOf,
  compareRevision,
  readAnnotation,
  servedAnnotation,
  servedRevisionOf,
} from "./revision.js";
export { listOf, meets, type Requirement } from "./requirements.js";
export { revisionIdOf, rolloutAnnotation, rolloutOf } from "./rollout-annotation.js";
export { buildProxyAccess, proxyGroupsOf } from "./proxy-access.js";
