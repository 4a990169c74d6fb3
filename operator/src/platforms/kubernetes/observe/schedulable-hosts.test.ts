import assert from "node:assert/strict";
import type { Node } from "../../../kube/index.js";
import { wanted } from "../../../plan/testing/plan-fixture.js";
import { schedulableHosts } from "./schedulable-hosts.js";
import { readClocks } from "../times.js";

const node = (name: string, spec: NonNullable<Node["spec"]> = {}, status = "True", pool = "kv"): Node => ({
  metadata: { name, labels: { pool } },
  spec,
  status: { conditions: [{ type: "Ready", status, lastTransitionTime: "1970-01-01T00:00:04Z" }] },
});

describe("nodes that may get a store", () => {
  it("are ready, not cordoned, selected and tolerated", () => {
    const taints = (key: string) => ({ taints: [{ key, value: "x", effect: "NoSchedule" }] });
    const nodes = [
      ...[node("plain"), node("tolerated", taints("ours")), node("tainted", taints("theirs"))],
      ...[node("cordoned", { unschedulable: true }), node("lost", {}, "Unknown"), node("other", {}, "True", "web")],
    ];
    const desiredPod = {
      ...wanted().storePod,
      nodeSelector: { pool: "kv" },
      tolerations: [{ key: "ours", value: "x" }],
    };
    const found = schedulableHosts(nodes, desiredPod, readClocks({ monotonicMs: () => 7_000, wallMs: () => 10_000 }));
    assert.deepEqual(
      found.map(({ host, readySinceMs }) => `${host.name} ${readySinceMs}`),
      ["plain 1000", "tolerated 1000"],
    );
  });

  it("follow the podTemplate, and survive a malformed one", () => {
    const nodes = [
      node("kv"),
      node("web", {}, "True", "web"),
      node("tainted", { taints: [{ key: "db", effect: "NoSchedule" }] }),
    ];
    const times = readClocks({ monotonicMs: () => 0, wallMs: () => 0 });
    const found = (spec: Record<string, unknown>) =>
      schedulableHosts(nodes, { ...wanted().storePod, template: { spec } }, times)
        .map(({ host }) => host.name)
        .join();
    const required = (...nodeSelectorTerms: unknown[]) =>
      found({ affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } } });
    const pool = (operator: string, ...values: string[]) => ({ matchExpressions: [{ key: "pool", operator, values }] });
    assert.equal(found({ nodeSelector: { pool: "kv" }, tolerations: [{ key: "db" }] }), "kv,tainted");
    assert.equal(found({ tolerations: [{ key: "db", effect: "" }] }), "kv,web,tainted");
    assert.equal(found({ nodeSelector: { pool: null } }), "kv,web");
    assert.equal(required(pool("NotIn", "kv")), "web");
    assert.equal(required(pool("DoesNotExist"), pool("In", "kv")), "kv");
    assert.equal(required({ matchFields: [{ key: "metadata.name", operator: "In", values: ["web"] }] }), "web");
    assert.equal(found({ tolerations: 3, affinity: null }), "kv,web");
    assert.equal(required(null, { matchExpressions: "pool" }), "kv,web");
  });
});
