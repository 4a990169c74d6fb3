/**
 * What specs are written with: a namespace of their own, the API server, faults of nodes and of the operator, clients
 * and load. It runs inside `cluster exec`, where addresses and names of the cluster answer; `e2e/kube/run.mjs` sets it
 * up. It decides nothing about the order of specs, and holds no expectations about the operator.
 */
export { PLUGIN, useLane } from "./lane.js";
export type { Lane, LaneOptions, PodOptions } from "./lane.js";
export { conditionOf } from "./rhea-cluster.js";
export type { RheaClusterHandle, RheaClusterObject, RheaStoreObject, StoreStatus } from "./rhea-cluster.js";
export type { Condition, Kind, KubeObject, Manifest, Pod, Secret } from "./kinds.js";
export { getRaw, KubeApiError } from "./api.js";
export { CommandError, mustRun, runProgram } from "./command.js";
export type { Ended } from "./command.js";
export { sleep, timed, until } from "./wait.js";
export { checksum, startLoad } from "./load.js";
export type { Checksum, Load, LoadOptions, LoadResult } from "./load.js";
export {
  addNodes,
  hasNodeControl,
  HOST_ADDRESS,
  healNode,
  killContainer,
  needsNodes,
  nodeExec,
  nodeOf,
  partitionNode,
  removeAddedNodes,
  startNode,
  stopNode,
} from "./nodes.js";
export {
  crashOperator,
  installOperator,
  killOperator,
  OPERATOR_NAMESPACE,
  operatorPods,
  operatorReady,
  startOperatorKiller,
  useSecondOperator,
} from "./operator.js";
export { brokenImage, image, previousChart, previousConnect, previousImage } from "./images.js";
export { enforcePlatformAdmission, FIRST_UID, limitCertificates, requireLabel, SIDECAR } from "./admission.js";
export { startCertManager, type CertManager } from "./cert-manager.js";
export { certificateIn, endOverlap, secretTexts, untilServed } from "./certificates.js";
export { startFlux, type Flux } from "./flux.js";
export { startGitServer, type GitServer } from "./git-server.js";
export { runTeamProgram, startTeamProgram } from "./team-program.js";
export { startS3, type S3Server } from "./s3.js";
export { DEFAULT_DENY, untilReaches, type Targets } from "./network.js";
export { writeKubeconfig, writePersonKubeconfig } from "./kubeconfig.js";
export { note } from "./notes.js";
export { connectEtcd, etcdEnableAuth, etcdGet, etcdPut, keyspaceFiles } from "./keyspace.js";
export type { KeyspaceFiles } from "./keyspace.js";
export { startNumberedWrites } from "./numbered-writes.js";
export type { NumberedWrites } from "./numbered-writes.js";
export { applyGatewayExample, getFromPod } from "./gateway-example.js";
export { untilStoresAnswer, useVolumeCopies } from "./volume-copies.js";
export { auditBank, startBank } from "./bank.js";
