/** The operator's part in revoking certificates. The simulated network has no TLS, so the test asks the stores. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { callerOf } from "@rhea/common";
import { RESOURCES } from "@rhea/operator/kube";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { CLUSTER, keyOf } from "./names.js";
import { createCluster } from "./testing/quiet-cluster.js";

describe("revoking certificates on Kubernetes", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("replaces only the named ones, restarts nothing, and outlasts a revert and a recreated user @long", async () => {
    const { sim, until, wait, blocked } = createCluster();
    const [ada, bob] = [
      { name: "ada", grants: [] },
      { name: "bob", grants: [] },
    ];
    const original = (sim.spec = { ...sim.spec, tls: {}, users: [ada, bob] });
    const secretOf = (suffix: string) => sim.server.find(RESOURCES.secrets, keyOf(`${CLUSTER.name}-${suffix}`));
    const certificates = () =>
      ["client", "user-ada", "user-bob"].map((suffix) => secretOf(suffix)?.data?.["tls.crt"] ?? "");
    const isRevoked = (encoded: string) => {
      const { subjectAltName, validFrom } = new X509Certificate(Buffer.from(encoded, "base64"));
      const caller = { ...callerOf(subjectAltName)!, notBeforeMs: Date.parse(validFrom) };
      return [...sim.groundTruth.serving].some(({ store }) => store?.revocations.isRevoked(caller));
    };
    const pods = () => sim.pods.map(({ metadata }) => metadata?.uid);
    await until(() => !certificates().includes("") && sim.groundTruth.serving.size === 4);
    await wait(30_000);
    const [leaked, podsBefore] = [certificates(), pods()];

    const time = secretOf("user-bob")?.metadata?.annotations?.["rheakv.io/written-at"] ?? "";
    sim.spec = {
      ...original,
      tls: { revokeAdminCertificatesBefore: time },
      users: [{ ...ada, revokeCertificatesBefore: time }, bob],
    };
    await until(() => leaked.slice(0, 2).every(isRevoked) && !certificates().some(isRevoked));
    const fresh = certificates();
    assert.equal(fresh[2], leaked[2]);

    sim.spec = original;
    await wait(30_000);
    assert.deepEqual([certificates(), leaked.map(isRevoked)], [fresh, [true, true, false]]);

    sim.spec = { ...original, users: [ada] };
    await until(() => secretOf("user-bob") === undefined && leaked.every(isRevoked));
    sim.spec = original;
    await until(() => !certificates().includes("") && !certificates().some(isRevoked));
    assert.deepEqual([leaked.every(isRevoked), pods(), blocked()], [true, podsBefore, "[]"]);
  });
});
