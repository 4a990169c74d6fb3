import assert from "node:assert/strict";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture, infoOf } from "./testing/keyspace-fixture.js";

const MIRRORED = infoOf({ id: 1, owner: "RheaKeyspace east/a other-uid" });

describe("a RheaKeyspace of a standby", () => {
  it("gets its Secrets early, and adopts the mirrored keyspace instead of restoring it", async () => {
    const fixture = await new KeyspaceFixture().start({ restoreFrom: {} });
    fixture.setRole("Standby");
    assert.deepEqual([await fixture.reconcile(), fixture.connects], ["Standby", 0]);
    const issued = fixture.secret();
    fixture.info = MIRRORED;
    fixture.setRole("Primary");
    assert.equal(await fixture.reconcile(), "Ready");
    const { id, owner, settings } = fixture.info;
    assert.deepEqual([id, owner, settings?.clientCas?.certificates.length], [1, "RheaKeyspace ns/a a-1", 1]);
    assert.deepEqual(fixture.secret(), issued);
  });

  it("adopts a keyspace that its counterpart has restored meanwhile, but no unowned one", async () => {
    const fixture = await new KeyspaceFixture().start();
    await fixture.reconcile();
    fixture.setRole("Primary");
    fixture.info = infoOf({ id: 1 });
    assert.equal(await fixture.reconcile(), "KeyspaceReplaced");
    fixture.info = MIRRORED;
    assert.deepEqual([await fixture.reconcile(), fixture.object()?.status?.id], ["Ready", 1]);
  });

  it("still revokes access if it is deleted during a switchover that is cancelled", async () => {
    const fixture = await new KeyspaceFixture().start();
    await fixture.reconcile();
    fixture.setRole("Demoting");
    assert.equal(await fixture.reconcile(), "Standby");
    assert.match(fixture.object()?.status?.conditions?.[0]?.message ?? "", /starting or changing its role/);
    await fixture.remove(KEYSPACES, "a");
    assert.equal(await fixture.reconcile(), "Preparing");
    fixture.setRole("Primary");
    assert.deepEqual([await fixture.reconcile(), fixture.info?.settings?.clientCas?.certificates], ["released", []]);
  });

  describe("that is deleted", () => {
    async function deleted() {
      const fixture = await new KeyspaceFixture().start({ deletionPolicy: "Delete" });
      fixture.setRole("Standby", "2000-01-01T00:00:00Z");
      await fixture.reconcile();
      await fixture.remove(KEYSPACES, "a");
      assert.equal(await fixture.reconcile(), "Preparing");
      return fixture;
    }

    it("goes once the primary has been seen alive since", async () => {
      const fixture = await deleted();
      fixture.setRole("Standby", "2100-01-01T00:00:00Z");
      assert.deepEqual([await fixture.reconcile(), fixture.connects], ["released", 0]);
    });

    it("revokes access after a failover, and keeps the data", async () => {
      const fixture = await deleted();
      const settings = { clientCas: { certificates: [Buffer.from("the tenant's CA")] } };
      fixture.info = infoOf({ id: 1, owner: MIRRORED.owner, settings });
      fixture.setRole("Primary");
      assert.equal(await fixture.reconcile(), "released");
      assert.deepEqual([fixture.info.id, fixture.info.settings?.clientCas?.certificates], [1, []]);
    });
  });

  it("deletes nothing", async () => {
    const fixture = await new KeyspaceFixture().start({ deletionPolicy: "Delete" });
    await fixture.reconcile();
    const before = fixture.info;
    fixture.setRole("Standby");
    await fixture.remove(KEYSPACES, "a");
    assert.deepEqual([await fixture.reconcile(), fixture.info], ["released", before]);
  });
});
