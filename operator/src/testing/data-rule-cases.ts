/** The rows of `RULE_CASES` for a RheaData. */
import { data } from "./unset-rule-cases.js";

const POLICIES = {
  history: { history: {} },
  values: { values: [{ keys: "*", schema: { type: "integer", maximum: 1 } }] },
  "driftPolicy: Reject": { driftPolicy: "Reject" },
};
const SCHEMA_FROM = { configMapKeyRef: { name: "a", key: "values.schema.json" } };

export const DATA_RULE_CASES = [
  {
    name: "data with a new source",
    old: data({}),
    object: data({ sources: [{ secretRef: { name: "a" } }] }),
    outcome: "accepted",
  },
  { name: "data with an empty source", object: data({ sources: [{}] }), outcome: "exactly one of configMapRef" },
  ...["clusterName", "clusterNamespace", "keyspaceName", "prefix"].map((field) => ({
    name: `data with another ${field}`,
    old: data({}),
    object: data({ [field]: "b" }),
    outcome: "are immutable",
  })),
  ...Object.entries(POLICIES).flatMap(([name, spec]) => [
    { name: `data with only ${name}`, object: data(spec), outcome: "accepted" },
    {
      name: `data with ${name} in a keyspace`,
      object: data({ ...spec, keyspaceName: "a" }),
      outcome: `${name} is not available with keyspaceName`,
    },
  ]),
  { name: "data with a history of one version", object: data({ history: { versions: 1 } }), outcome: "schema" },
  { name: "data with a history of no age", object: data({ history: { maxAge: "0s" } }), outcome: "schema" },
  ...Object.entries({
    "no schema": [{}, "exactly one of schema and schemaFrom"],
    "two schemas": [{ schema: {}, schemaFrom: SCHEMA_FROM }, "exactly one of schema and schemaFrom"],
    "YAML under a ConfigMap's schema": [{ format: "YAML", schemaFrom: SCHEMA_FROM }, "accepted"],
  } as const).map(([name, [rule, outcome]]) => ({
    name: `data with a rule with ${name}`,
    object: data({ values: [{ keys: "*", ...rule }] }),
    outcome,
  })),
];
