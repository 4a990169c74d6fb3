import assert from "node:assert/strict";
import { observed, view } from "../../plan/testing/plan-fixture.js";
import type { ClusterObjects } from "./cluster-objects.js";
import { desiredLeaves } from "./leaf-certificates.js";
import { makeFixture } from "./testing/platform-fixture.js";

describe("wanted certificates", () => {
  it("omit a user's first one while a rollout is held", () => {
    const objects = makeFixture({ users: [{ name: "app", grants: [] }] }).objects();
    const config = { ...view().config, users: { list: objects.desired.users } };
    const hasUser = (given: ClusterObjects) =>
      desiredLeaves(given, observed({ view: view({ config }) }), [], () => false).some(
        ({ commonName }) => commonName === "app",
      );
    assert.deepEqual([hasUser(objects), hasUser({ ...objects, pausedRollout: {} })], [true, false]);
  });

  it("name ::1 only under the operator's own CA", () => {
    const addresses = (tls: { issuerSecret?: string }) =>
      desiredLeaves(makeFixture({ tls }).objects(), observed(), [], () => false)[0]?.ipAddresses;
    assert.deepEqual(addresses({}), ["127.0.0.1", "::1"]);
    assert.deepEqual(addresses({ issuerSecret: "own" }), ["127.0.0.1"]);
  });
});
