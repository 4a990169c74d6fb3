import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { MIN_LEVEL } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import { createCa, issue } from "../../../certificates/index.js";
import type { ProcessState } from "../../../plan/index.js";
import { RUNNING, observed, record, view } from "../../../plan/testing/plan-fixture.js";
import { desiredLeaves } from "./leaf-certificates.js";
import { makeFixture } from "../testing/platform-fixture.js";

describe("wanted certificates", () => {
  it("omit a user's first one during a rollout only if a member may not know users", () => {
    const objects = makeFixture({ users: [{ name: "app", grants: [] }] }).objects();
    const config = { ...view().config, users: { list: objects.desired.users } };
    const hasUser = (process: ProcessState, featureLevel = 0) =>
      desiredLeaves(
        objects,
        observed({ view: view({ config, featureLevel }), stores: [record(0, { process })] }),
        [],
        () => false,
      ).some(({ commonName }) => commonName === "app");
    const outdated = { kind: "running", sinceMs: 0, outdated: "image" } as const;
    assert.deepEqual([hasUser(RUNNING), hasUser(outdated), hasUser(outdated, MIN_LEVEL)], [true, false, true]);
  });

  it("are valid for the IP addresses in dnsNames @slow", async () => {
    const addresses = ["192.0.2.11", "2001:DB8::1", "2001:db8:0:0:1:0:0:2", "2001:db8::"];
    const dnsNames = [...addresses, "kv.example.com"];
    const objects = makeFixture({ gateway: { dnsNames }, etcd: { enabled: true, dnsNames } }).objects();
    const leaves = desiredLeaves(objects, observed(), [], () => false);
    const validity = { nowMs: 1e12, validMs: 1e6, rng: createRandom(1) };
    const ca = await createCa({ name: "test", ...validity });
    for (const name of ["demo-gateway", "demo-store-0"]) {
      const leaf = leaves.find(({ commonName }) => commonName === name)!;
      const certificate = new X509Certificate((await issue({ ...leaf, ca, ...validity })).certPem);
      for (const address of addresses) assert.ok(certificate.checkIP(address), address);
      assert.ok(certificate.checkHost("kv.example.com"));
    }
  });

  it("name ::1 only under the operator's own CA", () => {
    const addresses = (tls: { issuerSecret?: string }) =>
      desiredLeaves(makeFixture({ tls }).objects(), observed(), [], () => false)[0]?.ipAddresses;
    assert.deepEqual(addresses({}), ["127.0.0.1", "::1"]);
    assert.deepEqual(addresses({ issuerSecret: "own" }), ["127.0.0.1"]);
  });
});
