import assert from "node:assert/strict";
import type { KubeAccess } from "./cluster-objects.js";
import { dashboardOptions } from "./dashboard.js";

describe("the commands that kubectl rhea dashboard offers", () => {
  it("name the context, namespace and cluster, and drain through the operator", () => {
    const kube: Partial<KubeAccess> = { namespace: "ns", contextFlags: ["--context", "prod"] };
    const line = (...args: string[]) =>
      dashboardOptions(kube as KubeAccess, "demo")
        .commandLine(args)
        .join(" ");
    assert.equal(line("get", "a"), "kubectl rhea --context prod -n ns ctl demo get a");
    assert.equal(line("cancel-drain", "demo-store-1"), "kubectl rhea --context prod -n ns undo demo demo-store-1");
  });
});
