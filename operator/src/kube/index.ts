/**
 * kube: the Kubernetes API, as much of it as an operator needs. Endpoint and credentials (by client-go's rules; client-node
 * provides only the port-forward and legacy auth providers), a JSON client, and informers. Called by the operator's Kubernetes platform,
 * by `runtime/` beside it and by `kubectl rhea`. It decides nothing: which object to write, and when, is the callers' part.
 *
 * Every call throws RheaError: KUBE_NOT_FOUND (404), KUBE_CONFLICT (409), ALREADY_EXISTS (409 on creation), KUBE_FORBIDDEN (401, 403),
 * KUBE_INVALID (400, 422: immutable fields, CEL rules), SERVER_BUSY (429), KUBE_API (5xx, 410, answers that make no sense), UNAVAILABLE
 * (connection), DEADLINE_EXCEEDED, CANCELLED. `details.kube` has status, reason and message of the answer.
 */
export { createKubeClient } from "./client.js";
export type { CallOptions, KubeClient, KubePage, ListOptions, WatchOptions } from "./client.js";
export type { RequestReport } from "./call.js";
export { loadKubeConfig } from "./endpoint.js";
export { delay } from "./http.js";
export { Informer } from "./informer.js";
export type { Change, InformerOptions, InformerView } from "./informer.js";
export { errorOfResponse, isKubeNotFound } from "./kube-error.js";
export * from "./objects.js";
export { createPortForward } from "./port-forward.js";
export { RESOURCES, apiVersionOf } from "./resources.js";
export type { Resource } from "./resources.js";
export { rheaContainer, rheaContainerName, rheaContainerStatus, type ContainerStatus } from "./rhea-container.js";
export type { WatchEvent } from "./watch-stream.js";
