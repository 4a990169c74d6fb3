import assert from "node:assert/strict";
import { buildNetworkPolicy } from "./network-policy.js";

describe("a cluster's network policy", () => {
  const { spec } = buildNetworkPolicy({ name: "demo", namespace: "ns", uid: "u", clusterId: 7 }, undefined);
  const ownPods = [{ podSelector: spec?.podSelector }];

  it("opens raft's ports to the cluster's own pods alone", () => {
    for (const raft of [8400, 8410]) {
      const rules = spec?.ingress?.filter(({ ports }) => ports?.some(({ port }) => port === raft) ?? true);
      assert.deepEqual(
        rules?.map(({ from }) => from),
        [ownPods],
      );
    }
  });

  it("lets them reach each other and DNS, and nothing else", () => {
    assert.ok(spec?.policyTypes?.includes("Egress"));
    assert.deepEqual(
      spec?.egress?.map(({ to, ports }) => [to, [...new Set(ports?.map(({ port }) => port))]]),
      [
        [ownPods, [7400, 7410, 8400, 8410]],
        [undefined, [53, 5353]],
      ],
    );
  });
});
