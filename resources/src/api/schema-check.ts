/**
 * Validates manifests against the CRDs' OpenAPI schemas with Ajv, for local clusters and `rheactl apply`, and words the
 * errors for users. Messages quote the offending value, so no schema here may check the data of a Secret.
 */
import type { YamlIssue } from "@rhea/common";
import { Ajv, type ErrorObject, type KeywordDefinition, type ValidateFunction } from "ajv";
import { BACKUP_KIND, RHEA_BACKUP_SCHEMA } from "./gen/rhea-backup.js";
import { API_VERSION, KIND, RHEA_CLUSTER_SCHEMA } from "./gen/rhea-cluster.js";
import { DATA_KIND, RHEA_DATA_SCHEMA } from "./gen/rhea-data.js";
import { KEYSPACE_KIND, RHEA_KEYSPACE_SCHEMA } from "./gen/rhea-keyspace.js";
import { RHEA_STORE_SCHEMA, STORE_KIND } from "./gen/rhea-store.js";
import { RHEA_USER_SCHEMA, USER_KIND } from "./gen/rhea-user.js";
import { inUnitOfField, unitProblem } from "./unit-hints.js";

type Schema = Readonly<Record<string, unknown>>;

const SHOWN_CHARS = 60;

/** A whole date, time and offset, which is more than every runtime's Date.parse asks for. */
const DATE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;
const isDateTime = (text: string) => DATE_TIME.test(text) && !Number.isNaN(Date.parse(text));
const FORMATS = { "date-time": isDateTime, int32: true, int64: true } as const;

/** The API server refuses two items of such a list that have the same key. */
const UNIQUE_KEYS: KeywordDefinition = {
  keyword: "x-kubernetes-list-map-keys",
  type: "array",
  error: { message: "has two items with the same name" },
  errors: false,
  validate: (keys: readonly string[], items: readonly (Schema | null)[]) =>
    new Set(items.map((item) => JSON.stringify(keys.map((key) => item?.[key])))).size === items.length,
};

const SUBDOMAIN = { maxLength: 253, pattern: "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$" };
const NAME_PATTERN = "^[a-z]([-a-z0-9]*[a-z0-9])?$";

const metadata = (name: Schema): Schema => ({
  type: "object",
  required: ["name"],
  additionalProperties: false,
  properties: {
    name: { type: "string", minLength: 1, ...name },
    namespace: { type: "string" },
    labels: { type: "object", additionalProperties: { type: "string" } },
    annotations: { type: "object", additionalProperties: { type: "string" } },
  },
});

/**
 * A CRD's schema as an API server would apply it to a user's file with strict field validation: unknown keys are
 * errors, and the parts that the server owns are closed.
 */
function strictSchema(schema: Schema, kind: string, name: Schema): Schema {
  const closed = close(schema);
  const { status: _status, ...properties } = closed["properties"] as Record<string, Schema>;
  return {
    ...closed,
    required: ["apiVersion", "kind", "metadata", "spec"],
    properties: {
      ...properties,
      apiVersion: { enum: [API_VERSION] },
      kind: { enum: [kind] },
      metadata: metadata(name),
    },
  };
}

function close(node: Schema): Schema {
  // A CRD keeps a null only so that the operator can refuse it.
  const result: Record<string, unknown> = { ...node };
  delete result["nullable"];
  const properties = node["properties"] as Record<string, Schema> | undefined;
  if (properties !== undefined) {
    result["properties"] = Object.fromEntries(Object.entries(properties).map(([key, child]) => [key, close(child)]));
    result["additionalProperties"] = false;
  }
  if (node["items"] !== undefined) result["items"] = close(node["items"] as Schema);
  if (node["x-kubernetes-int-or-string"] === true) {
    delete result["anyOf"];
    Object.assign(result, { type: ["integer", "string"], minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
  }
  return result;
}

/** Makes the check of one kind. Its schema is compiled on first use: most programs check no file. */
function checkOf(schema: Schema): (object: unknown) => readonly YamlIssue[] {
  let check: ValidateFunction | undefined;
  return (object) => {
    const options = { strict: false, allErrors: true, verbose: true, formats: FORMATS };
    check ??= new Ajv(options).addKeyword(UNIQUE_KEYS).compile(schema);
    return check(object) ? [] : (check.errors ?? []).map(toIssue);
  };
}

/** Returns everything that the schema finds wrong in a parsed RheaBackup. */
export const backupSchemaIssues = checkOf(strictSchema(RHEA_BACKUP_SCHEMA, BACKUP_KIND, SUBDOMAIN));

/** Returns everything that the schema finds wrong in a parsed RheaCluster; empty if it is well formed. */
export const schemaIssues = checkOf(strictSchema(RHEA_CLUSTER_SCHEMA, KIND, { pattern: NAME_PATTERN, maxLength: 40 }));
export const storeSchemaIssues = checkOf(
  strictSchema(RHEA_STORE_SCHEMA, STORE_KIND, { pattern: NAME_PATTERN, maxLength: 63 }),
);
export const keyspaceSchemaIssues = checkOf(strictSchema(RHEA_KEYSPACE_SCHEMA, KEYSPACE_KIND, { maxLength: 63 }));
/** The name pattern must exclude `@` and `/`, because the name ends the key of an ownership record (`records.ts`). */
export const dataSchemaIssues = checkOf(strictSchema(RHEA_DATA_SCHEMA, DATA_KIND, SUBDOMAIN));
export const userSchemaIssues = checkOf(strictSchema(RHEA_USER_SCHEMA, USER_KIND, SUBDOMAIN));
/** Checks only what every Kubernetes object has. */
export const manifestSchemaIssues = checkOf({
  type: "object",
  required: ["apiVersion", "kind"],
  properties: { apiVersion: { type: "string" }, kind: { type: "string", minLength: 1 } },
});

function toIssue(error: ErrorObject): YamlIssue {
  const path = pathOf(error.instancePath);
  const here = path.length === 0 ? "the document" : path.join(".");
  const params = error.params as Readonly<Record<string, unknown>>;
  const parent = error.parentSchema as Schema | undefined;
  const value = shorten(JSON.stringify(error.data));
  const field = String(path.at(-1));
  switch (error.keyword) {
    case "additionalProperties": {
      const key = String(params["additionalProperty"]);
      const allowed = Object.keys(parent?.["properties"] ?? {});
      return {
        path: [...path, key],
        atKey: true,
        message: `unknown key ${[...path, key].join(".")}: allowed here: ${allowed.join(", ")}`,
      };
    }
    case "required": {
      const key = String(params["missingProperty"]);
      return { path, atKey: true, message: `${[...path, key].join(".")} is missing` };
    }
    case "enum": {
      const allowed = (params["allowedValues"] as readonly unknown[]).map(String).join(", ");
      return { path, atKey: false, message: `${here} is ${value}: allowed values: ${allowed}` };
    }
    case "type": {
      const number = typeof error.data === "string" ? inUnitOfField(field, error.data) : undefined;
      const advice = number === undefined ? "" : `, without a unit or quotes: write ${number}`;
      return {
        path,
        atKey: false,
        message: `${here} is ${value}: wanted ${wanted(String(params["type"]), parent)}${advice}`,
      };
    }
    case "minimum":
    case "maximum":
      return { path, atKey: false, message: `${here} is ${value}: wanted ${wanted("number", parent)}` };
    case "format":
      return { path, atKey: false, message: `${here} is ${value}: wanted a time such as 2030-01-31T12:00:00Z` };
    case "pattern": {
      const problem = unitProblem(field, String(error.data)) ?? `it must match ${String(params["pattern"])}`;
      return { path, atKey: false, message: `${here} is ${value}: ${problem}` };
    }
    default:
      return { path, atKey: false, message: `${here} is ${value}: it ${error.message ?? "is wrong"}` };
  }
}

/** Truncates a value for an error message. */
function shorten(text: string): string {
  return text.length <= SHOWN_CHARS ? text : `${text.slice(0, SHOWN_CHARS)}…`;
}

function wanted(type: string, schema: Schema | undefined): string {
  const words: Readonly<Record<string, string>> = {
    object: "a map of keys",
    integer: "a whole number",
    boolean: "true or false",
    string: "text",
    array: "a list",
  };
  const low = schema?.["minimum"];
  const high = schema?.["maximum"];
  if (schema?.["x-kubernetes-int-or-string"] === true) return "a quantity such as 2, 500m or 1Gi";
  const word = schema?.["type"] === "integer" ? "a whole number" : (words[type] ?? `a ${type}`);
  if (typeof low === "number" && typeof high === "number") return `${word} from ${low} to ${high}`;
  const allowed = schema?.["enum"];
  if (Array.isArray(allowed)) return `one of ${allowed.map(String).join(", ")}`;
  return word;
}

function pathOf(pointer: string): readonly (string | number)[] {
  if (pointer === "") return [];
  return pointer
    .slice(1)
    .split("/")
    .map((part) => part.replaceAll("~1", "/").replaceAll("~0", "~"))
    .map((part) => (/^\d+$/.test(part) ? Number(part) : part));
}
