import assert from "node:assert/strict";
import { LAST_APPLIED, droppedNulls } from "./null-fields.js";
import { TEAMS, startTeams, type TeamsFixture } from "./users/testing/teams-fixture.js";

const applied = (spec: object) => ({ annotations: { [LAST_APPLIED]: JSON.stringify({ spec }) } });

describe("a null in an applied manifest", () => {
  it("is found wherever it was dropped, unless the field has been set since", () => {
    const schema = { const: null };
    const metadata = applied({ data: { a: null, b: null, constructor: null }, sources: [{ prefix: null }], schema });
    const spec = { data: { b: "patched" }, sources: [{}], schema };
    const paths = droppedNulls({ metadata, spec }).map((path) => path.join("."));
    assert.deepEqual(paths, ["data.a", "data.constructor", "sources.0.prefix"]);
    assert.deepEqual(droppedNulls({ metadata: { annotations: { [LAST_APPLIED]: "{null" } }, spec }), []);
  });

  async function applyUser(fixture: TeamsFixture, live: object, manifest: object): Promise<void> {
    fixture.apply("billing/app", live);
    const object = fixture.users.store.get("billing/app")!;
    fixture.users.store.set("billing/app", { ...object, metadata: { ...object.metadata, ...applied(manifest) } });
    await fixture.settle();
  }

  it("gives a RheaUser no grant, whether kubectl has dropped it or the API server has kept it @slow", async () => {
    const fixture = await startTeams();
    for (const [live, manifest] of [
      [{}, { grants: null }],
      [{ grants: null }, {}],
    ] as const) {
      await applyUser(fixture, live, manifest);
      assert.deepEqual(fixture.names(), []);
      assert.match(fixture.health("billing/app"), /^Stalled NullField.*spec\.grants is null/);
    }
    await applyUser(fixture, {}, {});
    assert.deepEqual(fixture.names(), ["app.billing"]);
  });

  it("neither admits more teams nor opens a cluster's network @slow", async () => {
    const matchLabels = { ...TEAMS.namespaceSelector.matchLabels, approved: "true" };
    const networkPolicy = { clientNamespaceSelector: { matchLabels: { client: "true" } } };
    const fixture = await startTeams({ teams: { ...TEAMS, namespaceSelector: { matchLabels } }, networkPolicy });
    await applyUser(fixture, {}, {});
    const policies = () => [...fixture.api.caches.networkpolicies.store.values()].map(({ spec }) => spec);
    const before = policies();
    const spec = {
      teams: { namespaceSelector: { matchLabels: { approved: null } } },
      networkPolicy: { clientNamespaceSelector: null },
    };
    fixture.editCluster({ spec, metadata: applied(spec) });
    await fixture.settle();
    fixture.restartOperator();
    await fixture.settle();
    assert.deepEqual([fixture.names(), policies()], [[], before]);
    const ready = fixture.clusterStatus()?.conditions?.find(({ type }) => type === "Ready");
    assert.equal(ready?.reason, "NullField");
    assert.match(ready.message, /matchLabels\.approved, spec\.networkPolicy\.clientNamespaceSelector are null/);
    fixture.editCluster({ metadata: applied({}) });
    await fixture.settle();
    assert.deepEqual(fixture.names(), ["app.billing"]);
    assert.notDeepEqual(policies(), before);
  });
});
