import assert from "node:assert/strict";
import { actionsOf, blockedOf, observed, view, wanted } from "../testing/plan-fixture.js";

describe("a revocation in the plan", () => {
  const atMs = Date.parse("2026-05-01T12:00:00Z");
  const spec = wanted({ revocations: [{ beforeMs: atMs }] });
  const cluster = ({ wallMs = atMs, issuedAtMs = atMs }) =>
    observed({ wallMs, administrator: { name: "demo-client", issuedAtMs }, view: view() });

  it("does not block a cluster without certificates", () => {
    assert.deepEqual([actionsOf(observed(), spec), blockedOf(observed(), spec)], [[], ""]);
  });

  it("is reported as long as it cannot take effect", () => {
    assert.deepEqual([actionsOf(cluster({}), spec).length, blockedOf(cluster({}), spec)], [1, ""]);
    for (const [state, why] of [
      [cluster({ wallMs: atMs - 1 }), /in the future/],
      [cluster({ issuedAtMs: atMs - 1 }), /must be issued first/],
    ] as const) {
      assert.deepEqual(actionsOf(state, spec), []);
      assert.match(blockedOf(state, spec), why);
    }
  });
});
