/**
 * Merges a podTemplate over the operator's pod. Unknown fields are passed on, and the API server's strict validation
 * names them.
 *
 * The operator's pod is not modified. Its container stays the first, and every value that the template does not touch
 * keeps its identity, because the callers' checks find the template's changes by comparing references.
 */
import { RheaError } from "@rhea/common";
import { isMap } from "@rhea/resources";
import type { MetadataSpec, PodTemplate } from "../api/index.js";
import type { Pod } from "../kube/index.js";
import { podMetadata } from "./pod-metadata.js";

export type PodSpec = NonNullable<Pod["spec"]>;
export type Container = PodSpec["containers"][number];
export type BuiltPod = Pod & { readonly spec: PodSpec };
type Fields = Readonly<Record<string, unknown>>;

/**
 * Lists whose items are matched by a key. Where an item has one of several sources, the template's item replaces the
 * operator's.
 */
const KEYED_LISTS = new Map([
  ["containers", { key: "name", isMerged: true }],
  ["initContainers", { key: "name", isMerged: true }],
  ["topologySpreadConstraints", { key: "topologyKey", isMerged: true }],
  ["env", { key: "name", isMerged: false }],
  ["volumes", { key: "name", isMerged: false }],
  ["volumeMounts", { key: "mountPath", isMerged: false }],
  ["imagePullSecrets", { key: "name", isMerged: false }],
]);
const APPENDED_LISTS = new Set([
  "ports",
  "tolerations",
  "requiredDuringSchedulingIgnoredDuringExecution",
  "preferredDuringSchedulingIgnoredDuringExecution",
]);
const OTHER_PROBE_HANDLERS = ["exec", "tcpSocket", "grpc"];

/**
 * Maps are merged by key, and null removes a key. Lists that are neither keyed nor appended are replaced.
 *
 * @param path of the template in the RheaCluster, for messages
 * @param common the cluster's commonMetadata
 * @throws {RheaError} INVALID_CONFIG if the template is malformed
 */
export function mergeTemplate(pod: BuiltPod, template: PodTemplate, path: string, common?: MetadataSpec): BuiltPod {
  const { metadata = {}, spec = {} } = template;
  allowOnly(template, ["metadata", "spec"], path);
  allowOnly(metadata, ["labels", "annotations"], `${path}.metadata`);
  const merged = { ...pod, spec: merge(pod.spec, spec, "spec", `${path}.spec`) as PodSpec };
  return { ...merged, metadata: podMetadata(merged, template, common) };
}

/** Throws INVALID_CONFIG for a field of a template. */
export function refuse(path: string, why: string): never {
  throw new RheaError("INVALID_CONFIG", `${path} ${why}`);
}

function allowOnly(fields: object, allowed: readonly string[], path: string): void {
  const other = Object.keys(fields).find((key) => !allowed.includes(key));
  if (other !== undefined) refuse(`${path}.${other}`, `is not allowed: use ${allowed.join(" or ")}`);
}

function merge(ours: unknown, theirs: unknown, field: string, path: string): unknown {
  if (isMap(theirs) && !Array.isArray(ours)) return mergeMaps(isMap(ours) ? ours : {}, theirs, path);
  if (isMap(ours)) refuse(path, "must be a map");
  if (!Array.isArray(theirs)) return Array.isArray(ours) ? refuse(path, "must be a list") : theirs;
  const base = (Array.isArray(ours) ? ours : []) as readonly Fields[];
  if (APPENDED_LISTS.has(field)) return [...base, ...itemsOf(theirs, path)];
  const rule = KEYED_LISTS.get(field);
  if (rule === undefined) return theirs;
  const result = new Map(base.map((item) => [item[rule.key], item]));
  const seen = new Set<string>();
  for (const [index, item] of itemsOf(theirs, path).entries()) {
    const id = item[rule.key];
    if (typeof id !== "string") refuse(`${path}[${index}]`, `needs a ${rule.key}`);
    if (seen.has(id)) refuse(`${path}[${id}]`, "is listed twice");
    seen.add(id);
    // A replaced item moves to the end, because a variable can refer only to earlier ones.
    if (!rule.isMerged) result.delete(id);
    result.set(id, mergeMaps(result.get(id) ?? {}, item, `${path}[${id}]`));
  }
  return [...result.values()];
}

function mergeMaps(ours: Fields, theirs: Fields, path: string): Fields {
  const result = new Map(Object.entries(ours));
  if (OTHER_PROBE_HANDLERS.some((handler) => isMap(theirs[handler]))) result.delete("httpGet");
  for (const [field, value] of Object.entries(theirs)) {
    if (value !== null) result.set(field, merge(result.get(field), value, field, `${path}.${field}`));
    // In YAML, a list whose items are all commented out is null. It adds nothing, like an empty one.
    else if (!Array.isArray(result.get(field))) result.delete(field);
  }
  return Object.fromEntries(result);
}

/** Returns the items of a list of maps; none if it is absent. Throws INVALID_CONFIG for anything else. */
export function itemsOf(list: unknown, path: string): readonly Fields[] {
  if (list === undefined) return [];
  return Array.isArray(list) && list.every(isMap) ? list : refuse(path, "must be a list of maps");
}
