import assert from "node:assert/strict";
import { resolveCluster } from "../api/index.js";
import { selectorOf } from "./identity.js";
import { placement, withPlacement } from "./placement.js";

const cluster = { name: "demo", namespace: "kv", uid: "u", clusterId: 1 };
const { storePod } = resolveCluster({ metadata: { name: "demo" }, spec: { stores: { replicas: 3 } } }, 1);
const HOSTNAME = "kubernetes.io/hostname";
const among = ["demo-store-0", "demo-store-3"];

describe("a store's pod", () => {
  it("avoids only the stores that stay, and can still share a node", () => {
    const { spec } = withPlacement({ spec: { containers: [], ...placement(cluster, "store", storePod) } }, cluster, {
      among,
    });
    const labelSelector = {
      matchLabels: selectorOf(cluster, "store"),
      matchExpressions: [{ key: "rheakv.io/store", operator: "In", values: among }],
    };
    const term = { weight: 100, podAffinityTerm: { topologyKey: HOSTNAME, labelSelector } };
    assert.deepEqual(spec?.affinity, { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [term] } });
    assert.deepEqual(
      spec.topologySpreadConstraints?.map((each) => each.labelSelector),
      [labelSelector, labelSelector],
    );
  });

  it("keeps the user's constraints when it is restricted to some nodes", () => {
    const is = (key: string, value: string) => ({ key, operator: "In", values: [value] });
    const specWith = (...more: ReturnType<typeof is>[]) => {
      const nodeSelectorTerms = ["a", "b"].map((pool) => ({ matchExpressions: [is("pool", pool), ...more] }));
      return {
        containers: [],
        affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
        topologySpreadConstraints: [
          { maxSkew: 1, topologyKey: "rack", whenUnsatisfiable: "DoNotSchedule", labelSelector: {} },
        ],
      };
    };
    const hosts = [{ name: "n1.example", state: "ready", isCordoned: false, labels: { [HOSTNAME]: "n1" } }] as const;
    assert.deepEqual(withPlacement({ spec: specWith() }, cluster, { among, hosts }).spec, specWith(is(HOSTNAME, "n1")));
  });
});
