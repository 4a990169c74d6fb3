import assert from "node:assert/strict";
import { CLUSTERS } from "../deps.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture, infoOf } from "./testing/keyspace-fixture.js";

const TRUSTING = { clientCas: { certificates: [Buffer.from("the tenant's CA")] }, passwordLogin: true };
const accessOf = ({ info }: KeyspaceFixture) => [
  info?.settings?.clientCas?.certificates.length,
  info?.settings?.passwordLogin === true,
];

describe("a keyspace whose RheaKeyspace is gone", () => {
  it("loses its access when its cluster returns, and gets it back with the object", async () => {
    const fixture = await new KeyspaceFixture().start({ passwordLogin: true });
    assert.equal(await fixture.reconcile(), "Ready");
    const [cluster, { id, owner }] = [fixture.api.get(CLUSTERS, "demo")!, fixture.info!];
    await fixture.remove(CLUSTERS, "demo");
    await fixture.remove(KEYSPACES, "a");
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["released", [1, true]]);
    await fixture.remove(KEYSPACES, "a");
    fixture.api.put(CLUSTERS, cluster);
    fixture.isSilent = true;
    assert.equal(await fixture.revokeOrphans(), 3_000);
    fixture.isSilent = false;
    assert.equal(await fixture.revokeOrphans(), 60_000);
    assert.deepEqual([accessOf(fixture), fixture.info?.id, fixture.info?.owner], [[0, false], id, owner]);
    assert.equal(fixture.events.at(-1), "LockedOut");
    await fixture.start({ passwordLogin: true });
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["Ready", [1, true]]);
  });

  it("keeps its access while an object that the cache lacks is about to adopt it from a former primary", async () => {
    const fixture = await new KeyspaceFixture().start();
    fixture.info = infoOf({ id: 1, owner: "RheaKeyspace east/a other-uid", settings: TRUSTING });
    await fixture.revokeOrphans();
    assert.deepEqual(accessOf(fixture), [1, true]);
  });

  it("is left alone if an administrator has made it, and on a standby until the promotion", async () => {
    const fixture = await new KeyspaceFixture().start();
    await fixture.remove(KEYSPACES, "a");
    fixture.info = infoOf({ id: 1, settings: TRUSTING });
    await fixture.revokeOrphans();
    assert.deepEqual(accessOf(fixture), [1, true]);
    fixture.info = infoOf({ id: 1, owner: "RheaKeyspace east/a other-uid", settings: TRUSTING });
    fixture.setRole("Standby");
    await fixture.revokeOrphans();
    assert.deepEqual(accessOf(fixture), [1, true]);
    fixture.setRole("Primary");
    await fixture.revokeOrphans();
    assert.deepEqual(accessOf(fixture), [0, false]);
  });
});
