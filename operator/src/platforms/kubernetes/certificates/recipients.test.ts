import assert from "node:assert/strict";
import { RevocationList } from "@rhea/proto";
import { describeCertificate } from "../../../certificates/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { plan } from "../../../plan/index.js";
import { NOW, observed, view, wanted } from "../../../plan/testing/plan-fixture.js";
import { buildSecret, secretTexts } from "../../../specs/index.js";
import { CLUSTERS, type PlatformDeps } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { makeCertificateFixture } from "../testing/certificate-fixture.js";
import { syncSecretCopies } from "./secret-copies.js";

const NAME = "demo-user-billing";
const usersIn = (...secretNamespaces: string[]) => [{ name: "billing", grants: [], secretNamespaces }];

describe("taking a namespace off secretNamespaces @slow", () => {
  it("revokes its certificate once the others have had time to load a new one, through a restart", async () => {
    const cluster = makeCertificateFixture({ tls: {}, users: usersIn("gone", "kept") }, Date.UTC(2030, 0, 1));
    const { fixture, nowMs } = cluster;
    fixture.put(RESOURCES.secrets, buildSecret(fixture.objects().identity, NAME, {}));
    const annotations = { "rheakv.io/copy-from": "ns/demo" };
    for (const namespace of ["gone", "kept"])
      fixture.put(RESOURCES.secrets, { metadata: { name: NAME, namespace, annotations } });
    const deps = { ...fixture, isLeader: () => true, clock: { monotonicMs: nowMs } } as unknown as PlatformDeps;
    const copyIn = (namespace: string) => secretTexts(fixture.get(RESOURCES.secrets, NAME, namespace) ?? {})["tls.crt"];
    /** Reconciles, and returns the namespaces whose certificates the plan revokes. */
    const step = async (advanceMs: number) => {
      await cluster.sync(advanceMs);
      await syncSecretCopies({ deps, reconcilerState: new ReconcilerState("cluster-1"), objects: fixture.objects() });
      const state = observed({ wallMs: nowMs(), administrator: { name: "admin", issuedAtMs: 0 }, view: view() });
      const { actions } = plan(state, wanted({ revocations: fixture.objects().desired.revocations }), NOW);
      const list = actions.flatMap((one) => (one.kind === "setClusterConfig" && one.config.revocations?.list) || []);
      return ["gone", "kept"].filter((namespace) => {
        const notBeforeMs = describeCertificate(copyIn(namespace) ?? "").issuedAtMs;
        return new RevocationList(list).revokes({ role: "client", name: "billing", notBeforeMs });
      });
    };
    assert.deepEqual([await step(0), await step(600_000)], [[], []]);
    const first = copyIn("gone");

    fixture.edit(CLUSTERS, "demo", { spec: { users: usersIn("kept") } });
    assert.deepEqual([await step(1_000), await step(10_000)], [[], []]);
    const second = copyIn("kept");
    assert.notEqual(second, first);
    cluster.restartOperator();
    assert.deepEqual([await step(120_000), await step(30_000)], [[], ["gone"]]);
    assert.deepEqual([await step(600_000), copyIn("gone"), copyIn("kept")], [["gone"], first, second]);

    fixture.edit(CLUSTERS, "demo", { spec: { users: usersIn() } });
    assert.deepEqual([await step(1_000), await step(160_000), await step(10_000)].slice(1), [
      ["gone", "kept"],
      ["gone", "kept"],
    ]);
    await step(10_000);
    assert.deepEqual(fixture.writes, []);
  });
});
