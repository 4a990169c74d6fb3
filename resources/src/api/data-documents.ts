/**
 * Finds and validates the RheaData objects of manifest files, with the ConfigMaps and Secrets that they name. No
 * message quotes a source.
 */
import type { YamlIssue } from "@rhea/common";
import { DATA_CEL_RULES, DATA_KIND, type DataSource, type RheaData, type RheaDataSpec } from "./gen/rhea-data.js";
import { keyspaceNameOf } from "./keyspace-name.js";
import { isMap, issueAt, labelOf, refuseIssues, ruleIssues, textAt, type Manifest } from "./manifests.js";

type Texts = Readonly<Record<string, string>> | null;

/** A ConfigMap or a Secret. */
export interface SourceObject {
  readonly data?: Texts | undefined;
  readonly binaryData?: Texts | undefined;
  readonly stringData?: Texts | undefined;
}

export interface SourceRef {
  readonly kind: "ConfigMap" | "Secret";
  readonly name: string;
}

export interface DataDocument {
  readonly name: string;
  readonly spec: RheaDataSpec;
  /** Undefined if the document names no namespace at all. */
  readonly clusterNamespace: string | undefined;
  /** The keyspace's name in the cluster; undefined for the native store. */
  readonly keyspace: string | undefined;
  /**
   * In the order of {@link sourceRefsOf}; undefined where the files lack one. These are the manifests' own values, not
   * copies: callers compare them by identity to find the unused objects.
   */
  readonly sources: readonly (SourceObject | undefined)[];
}

const ENCODINGS: Readonly<Record<SourceRef["kind"], Readonly<Record<string, "text" | "base64">>>> = {
  ConfigMap: { data: "text", binaryData: "base64" },
  Secret: { data: "base64", stringData: "text" },
};
const OTHER_FIELDS = ["apiVersion", "kind", "metadata", "immutable", "type"];

export function sourceRefOf({ configMapRef, secretRef }: DataSource): SourceRef {
  return secretRef === undefined
    ? { kind: "ConfigMap", name: configMapRef?.name ?? "" }
    : { kind: "Secret", name: secretRef.name };
}

/** The objects that a RheaData reads: its sources, and then the ConfigMap of each rule that has `schemaFrom`. */
export function sourceRefsOf({ sources = [], values = [] }: RheaDataSpec): SourceRef[] {
  const schemas = values.flatMap(({ schemaFrom }) => schemaFrom?.configMapKeyRef.name ?? []);
  return [...sources.map(sourceRefOf), ...schemas.map((name): SourceRef => ({ kind: "ConfigMap", name }))];
}

export function isData(value: unknown): value is RheaData {
  return textAt(value, "kind") === DATA_KIND;
}

/**
 * Throws INVALID_CONFIG with file, line and column. The manifests must come from `readManifests`, because their schema
 * is not checked here.
 */
export function dataDocuments(manifests: readonly Manifest[]): DataDocument[] {
  const seen = new Set<string>();
  return manifests.flatMap((manifest) => {
    if (!isData(manifest.value)) return [];
    const { metadata, spec } = manifest.value;
    const { name = "", namespace } = metadata ?? {};
    manifest.requireLiteral();
    manifest.requireUnambiguous("spec", "values");
    refuseIssues(manifest, ruleIssues(DATA_CEL_RULES, manifest.value, undefined));
    // An API server refuses this only in an edit, but here the earlier document is unknown.
    if ((spec.data ?? spec.sources ?? spec.history ?? spec.values) === undefined)
      refuseIssues(manifest, [issueAt("spec", "data and sources are missing: to delete all keys, write sources: []")]);
    const keyspace = spec.keyspaceName && keyspaceNameOf({ metadata: { name: spec.keyspaceName, namespace }, spec });
    const clusterNamespace = spec.clusterNamespace ?? namespace;
    const identity = JSON.stringify([spec.clusterName, keyspace, spec.prefix, name]);
    if (seen.has(identity)) refuseDuplicate(manifest);
    seen.add(identity);
    const sources = sourceRefsOf(spec).map((source) => findSource(manifests, source, namespace ?? ""));
    return [{ name, spec, clusterNamespace, keyspace, sources }];
  });
}

function refuseDuplicate(manifest: Manifest): void {
  refuseIssues(manifest, [issueAt("metadata.name", `${labelOf(manifest.value)} is defined twice`)]);
}

function findSource(
  manifests: readonly Manifest[],
  { kind, name }: SourceRef,
  namespace: string,
): SourceObject | undefined {
  const [source, duplicate] = manifests.filter(
    ({ value }) => labelOf(value) === `${kind}/${name}` && textAt(value, "metadata.namespace") === namespace,
  );
  if (source === undefined) return undefined;
  if (duplicate !== undefined) refuseDuplicate(duplicate);
  source.requireLiteral();
  const object = source.value as SourceObject;
  const issues = Object.entries(object).flatMap(([field, value]) => fieldIssues(kind, field, value));
  refuseIssues(
    source,
    issues.map((issue) => ({ ...issue, message: `${kind}/${name}: ${issue.message}` })),
  );
  return object;
}

/**
 * An unknown field is refused, because a misspelt `data` would prune every key. Keys are not named: bad quoting can
 * turn part of a value into one.
 */
function fieldIssues(kind: SourceRef["kind"], field: string, entries: unknown): YamlIssue[] {
  const at = (message: string, ...path: string[]) => [{ path: [field, ...path], atKey: true, message }];
  if (OTHER_FIELDS.includes(field)) return [];
  if (field === "sops") return at("it is encrypted with SOPS: decrypt it first");
  const encodings = ENCODINGS[kind];
  if (!Object.hasOwn(encodings, field))
    return at(`unknown field: entries belong in ${Object.keys(encodings).join(" or ")}`);
  if (!isMap(entries)) return at(`${field} must be a map: for no entries, write ${field}: {}`);
  return Object.entries(entries).flatMap(([key, value]) => {
    if (typeof value !== "string") return at("this value is not text: put it in quotes", key);
    if (!/^[-.\w]+$/.test(key)) return at("a key may have only letters, digits, dashes, dots and underscores", key);
    return encodings[field] === "base64" && !isBase64(value) ? at("this value is not base64", key) : [];
  });
}

function isBase64(text: string): boolean {
  return Buffer.from(text, "base64").toString("base64") === text.replace(/[\r\n]/g, "");
}
