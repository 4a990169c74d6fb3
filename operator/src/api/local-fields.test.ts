import assert from "node:assert/strict";
import { RHEA_CLUSTER_SCHEMA, valueAt } from "@rhea/resources";
import { KUBERNETES_FIELDS, fieldsWithoutLocalEffect, resolveLocalCluster } from "./local-fields.js";

describe("fields without local effect", () => {
  it("are named as far as the file sets them", () => {
    const spec = { version: "1", stores: { replicas: 3, storage: { size: "1Gi", className: "fast" }, resources: {} } };
    assert.deepEqual(fieldsWithoutLocalEffect({ spec }), ["version", "stores.storage.className", "stores.resources"]);
    assert.deepEqual(fieldsWithoutLocalEffect({ spec: { stores: { replicas: 3, storage: { size: "1Gi" } } } }), []);
  });

  it("include etcd.enabled, which keyspace ports do not need", () => {
    const keyspacePorts = [{ keyspace: "a", port: 2400 }];
    const spec = { stores: { replicas: 3, storage: { size: "1Gi" } }, etcd: { enabled: false, keyspacePorts } };
    assert.deepEqual(fieldsWithoutLocalEffect({ spec }), ["etcd.enabled"]);
    assert.deepEqual(resolveLocalCluster({ metadata: { name: "demo" }, spec }, 1).etcd?.keyspacePorts, keyspacePorts);
  });

  it("are fields of the CRD", () => {
    for (const path of KUBERNETES_FIELDS) {
      const place = `properties.spec.properties.${path.replaceAll(".", ".properties.")}`;
      assert.notEqual(valueAt(RHEA_CLUSTER_SCHEMA, place), undefined, path);
    }
  });
});
