import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fitsQuotaWithout } from "./quota.js";

const exceeded = (requested: string, used: string, limited: string) =>
  `pods "a" is forbidden: exceeded quota: team, requested: ${requested}, used: ${used}, limited: ${limited}`;

describe("a pod that a quota refuses in a dry run", () => {
  it("fits if it grows by no more than the quota has free", async () => {
    const property = fc.property(fc.nat(900), fc.nat(3), fc.nat(3), (cpu, growth, free) => {
      const pod = { spec: { containers: [{ name: "store", resources: { requests: { cpu: `${cpu}m` } } }] } };
      const message = exceeded(`cpu=${cpu + growth}m,pods=1`, `cpu=${2000 - free}m,pods=4`, "cpu=2,pods=4");
      assert.equal(fitsQuotaWithout(pod, message), growth <= free);
    });
    await fc.assert(property);
  });

  it("is credited with the old pod's sidecars, but not with init containers that have ended", () => {
    const one = { name: "a", resources: { limits: { memory: "1Gi" } } };
    const message = exceeded("limits.memory=2Gi", "limits.memory=8Gi", "limits.memory=8Gi");
    const fits = (init: object) =>
      fitsQuotaWithout({ spec: { containers: [one], initContainers: [{ ...one, ...init }] } }, message);
    assert.deepEqual([fits({ restartPolicy: "Always" }), fits({})], [true, false]);
  });

  it("does not fit if it lacks a limit that the quota requires", () => {
    assert.equal(fitsQuotaWithout({}, "failed quota: team: must specify limits.memory for: agent"), false);
  });
});
