import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { createRandom } from "@rhea/testkit";
import { createCa, issue } from "../../../certificates/index.js";
import { observed, view } from "../../../plan/testing/plan-fixture.js";
import { desiredLeaves } from "./leaf-certificates.js";
import { makeFixture } from "../testing/platform-fixture.js";

describe("wanted certificates", () => {
  it("omit a user's first one until PD has the user", () => {
    const objects = makeFixture({ users: [{ name: "app", grants: [] }] }).objects();
    const hasUser = (list: typeof objects.desired.users) =>
      desiredLeaves(
        objects,
        observed({ view: view({ config: { ...view().config, users: { list } } }) }),
        [],
        () => false,
      ).some(({ commonName }) => commonName === "app");
    assert.deepEqual([hasUser([]), hasUser(objects.desired.users)], [false, true]);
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
