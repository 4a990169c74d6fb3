/** The operator's part in revoking certificates. The simulated network has no TLS, so the test asks the members. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mock } from "node:test";
import { callerOf } from "@rhea/common";
import { RESOURCES } from "@rhea/operator/kube";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { trackIssuing } from "../env-node/certificate-issuing.js";
import { CLUSTER, keyOf } from "./names.js";
import { createCluster } from "./testing/quiet-cluster.js";

const LIMIT_MS = 120_000;

describe("revoking certificates on Kubernetes", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);
  afterEach(() => mock.reset());

  it("replaces only the named ones, restarts nothing, and outlasts a revert and a recreated user @long", async () => {
    const untilIssued = await trackIssuing();
    const { sim, wait: advance, blocked } = createCluster();
    const [ada, bob] = [
      { name: "ada", grants: [] },
      { name: "bob", grants: [] },
    ];
    const original = (sim.spec = { ...sim.spec, tls: {}, users: [ada, bob] });
    const secretOf = (suffix: string) => sim.server.find(RESOURCES.secrets, keyOf(`${CLUSTER.name}-${suffix}`));
    const certificates = () =>
      ["client", "user-ada", "user-bob"].map((suffix) => secretOf(suffix)?.data?.["tls.crt"] ?? "");
    const refusals = (encoded: string) => {
      const { subjectAltName, validFrom } = new X509Certificate(Buffer.from(encoded, "base64"));
      const caller = { ...callerOf(subjectAltName)!, notBeforeMs: Date.parse(validFrom) };
      return [...sim.groundTruth.serving].filter(({ store, pd }) => (store?.revocations ?? pd)?.isRevoked(caller))
        .length;
    };
    const isRevoked = (encoded: string) => refusals(encoded) === 4;
    const isAccepted = (encoded: string) => encoded !== "" && refusals(encoded) === 0;
    const until = async (holds: () => boolean) => {
      const endMs = sim.queue.nowMs + LIMIT_MS;
      while (!holds()) {
        assert.ok(sim.queue.nowMs < endMs, `${String(holds)} within ${LIMIT_MS} ms: ${blocked()}`);
        await advance(250);
        const [admin = ""] = certificates();
        assert.ok(admin === "" || isAccepted(admin), "the operator has revoked the certificate that it calls with");
        await untilIssued();
      }
    };
    const wait = (ms: number, endMs = sim.queue.nowMs + ms) => until(() => sim.queue.nowMs >= endMs);
    const pods = () =>
      sim.pods.map(({ metadata, status }) => [metadata?.uid, status?.containerStatuses?.[0]?.restartCount]);
    const secrets = () => sim.server.list(RESOURCES.secrets);
    await until(() => !certificates().includes("") && sim.groundTruth.serving.size === 4);
    await wait(30_000);
    const [leaked, podsBefore, secretsBefore] = [
      certificates(),
      pods(),
      secrets().map(({ data }) => data?.["tls.crt"]),
    ];

    const time = secretOf("user-bob")?.metadata?.annotations?.["rheakv.io/written-at"] ?? "";
    sim.spec = {
      ...original,
      tls: { revokeAdminCertificatesBefore: time },
      users: [{ ...ada, revokeCertificatesBefore: time }, bob],
    };
    await until(() => leaked.slice(0, 2).every(isRevoked) && certificates().every(isAccepted));
    const fresh = certificates();
    const reissued = secrets().filter(({ data }) => !secretsBefore.includes(data?.["tls.crt"]));
    assert.deepEqual(reissued.map(({ metadata }) => metadata?.name ?? "").sort(), [
      `${CLUSTER.name}-client`,
      `${CLUSTER.name}-user-ada`,
    ]);

    sim.spec = original;
    await wait(30_000);
    assert.deepEqual([certificates(), leaked.map(refusals)], [fresh, [4, 4, 0]]);

    sim.spec = { ...original, users: [ada] };
    await until(() => secretOf("user-bob") === undefined && leaked.every(isRevoked));
    sim.spec = original;
    await until(() => certificates().every(isAccepted));
    assert.deepEqual([leaked.every(isRevoked), pods(), blocked()], [true, podsBefore, "[]"]);
  });
});
