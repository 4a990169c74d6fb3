import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { parse, parseAllDocuments } from "yaml";
import { RHEA_CLUSTER_SCHEMA, valueAt } from "@rhea/resources";
import { selectorOf } from "../specs/index.js";
import { parseManifests } from "./cluster-file.js";

const EXAMPLES = new URL("../../../examples/", import.meta.url);
const read = (name: string) => readFileSync(new URL(name, EXAMPLES), "utf8");

type Node = Readonly<Record<string, unknown>>;
interface ConfigMap {
  readonly data: Readonly<Record<string, string>>;
}

/** The paths of all fields below a node of a schema that have no fields of their own. */
function leaves(schema: Node, path: string): readonly string[] {
  const items = schema["items"] as Node | undefined;
  if (items !== undefined) return leaves(items, path);
  const properties = schema["properties"] as Readonly<Record<string, Node>> | undefined;
  if (properties === undefined) return [path];
  return Object.entries(properties).flatMap(([key, child]) => leaves(child, `${path}.${key}`));
}

function valuesAt(value: unknown, keys: readonly string[]): readonly unknown[] {
  const [key, ...rest] = keys;
  if (Array.isArray(value)) return value.flatMap((item) => valuesAt(item, keys));
  if (key === undefined) return [value];
  if (typeof value !== "object" || value === null || !(key in value)) return [];
  return valuesAt((value as Node)[key], rest);
}

describe("examples", () => {
  const files = ["rheacluster.yaml", ...readdirSync(new URL("kubernetes/", EXAMPLES)).map((n) => `kubernetes/${n}`)];
  for (const file of files) {
    it(`${file} is right`, () => {
      assert.deepEqual(parseManifests(file, read(file)).unused, []);
    });
  }

  it("one of them has every field", () => {
    const full: unknown = parse(read("kubernetes/full.yaml"));
    const { spec } = RHEA_CLUSTER_SCHEMA["properties"] as Readonly<Record<string, Node>>;
    assert.ok(spec);
    const missing = leaves(spec, "spec").filter((path) => valuesAt(full, path.split(".")).length === 0);
    const directories = ["backup.destination", "restoreFrom.source"].flatMap((at) => [
      `spec.${at}.directory.path`,
      `spec.${at}.directory.claimName`,
    ]);
    assert.deepEqual(
      missing,
      ["spec.image", "spec.pd.cluster", "spec.tls.issuerSecret", ...directories, "spec.restoreFrom.id"],
      "they exclude version, the rest of pd, issuerRef, s3 and time",
    );
  });

  it("those for production restore themselves", () => {
    for (const file of ["kubernetes/production.yaml", "kubernetes/backup.yaml", "gitops/clusters/demo.yaml"])
      assert.deepEqual(parseManifests(file, read(file)).cluster.spec.restoreFrom, { ifExists: true }, file);
  });

  it("the one for production keeps members on separate nodes, whatever an autoscaler makes of preferences", () => {
    const { metadata, spec } = parseManifests("production.yaml", read("kubernetes/production.yaml")).cluster;
    for (const [component, pods] of [
      ["pd", spec.pd],
      ["store", spec.stores],
    ] as const) {
      const matchLabels = selectorOf({ name: metadata?.name ?? "" }, component);
      const path = "podTemplate.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution";
      assert.deepEqual(valueAt(pods, path), [
        { topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels } },
      ]);
    }
  });

  it("the restore drill reads the backups and writes none", () => {
    const specOf = (file: string) => parseManifests(file, read(`kubernetes/${file}`)).cluster.spec;
    const { backup, restoreFrom } = specOf("restore-drill.yaml");
    assert.deepEqual([backup, restoreFrom?.source], [undefined, specOf("backup.yaml").backup?.destination]);
  });

  it("the first of them fits on one node with 2 CPUs", () => {
    const { spec } = parseManifests("rheacluster.yaml", read("rheacluster.yaml")).cluster;
    assert.equal(spec.pd?.replicas, 1);
    assert.equal(spec.stores.resources, undefined, "the default requests are small");
    assert.ok(spec.stores.replicas <= 3);
  });
});

describe("example application", () => {
  it("is in its manifest word for word", () => {
    const [config] = parseAllDocuments(read("app/app.yaml")).map((document) => document.toJS() as ConfigMap);
    assert.equal(config?.data["app.mjs"], read("app/app.mjs"));
  });

  it("mounts no administrator's Secret, and listens only on loopback", () => {
    for (const file of ["app/app.yaml", "app/job.yaml"])
      assert.deepEqual(read(file).match(/secretName: .*/g), ["secretName: demo-user-app"]);
    assert.match(read("app/app.mjs"), /server\.listen\(8080, "127\.0\.0\.1"/);
  });
});
