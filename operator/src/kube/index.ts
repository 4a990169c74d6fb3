/**
 * kube: the Kubernetes API client and informers, for the operator and `kubectl rhea`. It has no reconcile logic.
 *
 * `@kubernetes/client-node` provides the object types, the port-forward protocol and legacy auth providers. Where a
 * file replaces a part of it, the file's header says what version 1.4.0 lacks.
 *
 * Every call throws RheaError: KUBE_NOT_FOUND (404), KUBE_CONFLICT (409), ALREADY_EXISTS (409 on creation),
 * KUBE_FORBIDDEN (401, 403), KUBE_INVALID (400, 422: immutable fields, CEL rules), SERVER_BUSY (429), KUBE_API (5xx,
 * 410, malformed responses), UNAVAILABLE (connection), DEADLINE_EXCEEDED, CANCELLED. `details.kube` has the response's
 * status, reason and message.
 */
export { createKubeClient } from "./client.js";
export type { CallOptions, KubeClient, KubePage, ListOptions, WatchOptions } from "./client.js";
export type { RequestReport } from "./call.js";
export { loadKubeConfig, type KubeEndpoint } from "./endpoint.js";
export { delay } from "./http.js";
export { Informer } from "./informer.js";
export type { Change, InformerOptions, InformerView } from "./informer.js";
export { errorOfResponse, isKubeNotFound, isNamespaceTerminating, isQuotaRefusal, quotaAmounts } from "./kube-error.js";
export * from "./objects.js";
export { createPortForward } from "./port-forward.js";
export { RESOURCES, apiVersionOf, objectPath } from "./resources.js";
export type { Resource } from "./resources.js";
export { rheaContainer, rheaContainerName, rheaContainerStatus, type ContainerStatus } from "./rhea-container.js";
export type { WatchEvent } from "./watch-stream.js";
