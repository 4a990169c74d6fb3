import assert from "node:assert/strict";
import { RESOURCES, type Node } from "../../kube/index.js";
import { makeFixture } from "./testing/platform-fixture.js";
import { volumeConstraints } from "./volume-nodes.js";

const [NODE, ZONE] = ["topology.topolvm.io/node", "topology.gke.io/zone"];

/** Nodes `a` and `b` share zone `a`. The volume needs the label `key` to be `a`. */
function constraints(key: string, specOfA: NonNullable<Node["spec"]>, stores: object = {}) {
  const api = makeFixture({ stores: { replicas: 3, ...stores } });
  for (const name of ["a", "b"])
    api.put(RESOURCES.nodes, {
      metadata: { name, labels: { [NODE]: name, [ZONE]: "a" } },
      spec: name === "a" ? specOfA : {},
      status: { conditions: [{ type: "Ready", status: "True" }] },
    });
  const required = { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: "In", values: ["a"] }] }] };
  api.put(RESOURCES.persistentVolumes, { metadata: { name: "pv" }, spec: { nodeAffinity: { required } } });
  return volumeConstraints([{ spec: { volumeName: "pv" } }], api.objects().desired.storePod, api.caches);
}

describe("a volume's node affinity", () => {
  const tainted = (key: string) => ({ taints: [{ key, effect: "NoSchedule" }] });

  it("conflicts with a cordon only if no other node can mount the volume", () => {
    const cordon = { unschedulable: true, ...tainted("node.kubernetes.io/unschedulable") };
    const nodeConflict = { cause: "cordoned", why: "its volume ties it to cordoned node a" };
    assert.deepEqual(constraints(NODE, cordon), { canLeaveNode: true, nodeConflict });
    assert.deepEqual(constraints(ZONE, cordon), {});
  });

  it("conflicts with a selector, a taint that is not tolerated, and a deleted node", () => {
    assert.equal(constraints(NODE, {}, { nodeSelector: { [NODE]: "b" } }).nodeConflict?.cause, "excluded");
    assert.equal(constraints(NODE, tainted("old")).nodeConflict?.cause, "excluded");
    const tolerations = [{ key: "old", operator: "Exists" }];
    assert.equal(constraints(NODE, tainted("old"), { tolerations }).nodeConflict, undefined);
    assert.match(constraints("other", {}).nodeConflict?.why ?? "", /is gone/);
  });
});
