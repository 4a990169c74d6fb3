import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { RESOURCES } from "../../../kube/index.js";
import { ownedBy } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { makeServing, pdResponses, reconcileOnce, refusing } from "../testing/reconcile-fixture.js";

const CLAIM = "patch persistentvolumeclaims data-demo-store-0";
const ORDINALS = "apply services demo-stores";
const STOP = "delete pods demo-store-0";

/** A cluster that is to stop, while only its pods show that its members have served and which names they took. */
async function makeSuspended() {
  const fixture = await makeServing();
  fixture.edit(CLUSTERS, "demo", { spec: { suspend: true } });
  fixture.writes.splice(0);
  return fixture;
}

describe("the order of a reconcile's writes", () => {
  it("releases retained volumes before anything else, even if every read of the API server fails", async () => {
    const fixture = await makeSuspended();
    const metadata = { ownerReferences: ownedBy(fixture.objects().identity) };
    fixture.edit(RESOURCES.persistentVolumeClaims, "data-demo-store-0", { metadata });
    const find = () => Promise.reject(new RheaError("UNAVAILABLE", "no answer"));
    await reconcileOnce(fixture, { ...fixture.kube, find });
    assert.deepEqual(fixture.writes, [CLAIM]);
  });

  it("records ordinals and that members have served before it stops one", async () => {
    const fixture = await makeSuspended();
    await reconcileOnce(fixture, fixture.kube, () => 100_000, pdResponses());
    assert.deepEqual(
      fixture.writes.filter((write) => [ORDINALS, CLAIM, STOP].includes(write)),
      [ORDINALS, CLAIM, STOP],
    );
  });

  for (const [verb, plural] of [
    ["apply", "services"],
    ["mergePatch", "persistentvolumeclaims"],
  ] as const) {
    it(`deletes nothing while writes of ${plural} are refused`, async () => {
      const fixture = await makeSuspended();
      await reconcileOnce(fixture, refusing(fixture, verb, plural), () => 100_000, pdResponses());
      assert.deepEqual(
        fixture.writes.filter((write) => write.startsWith("delete")),
        [],
      );
      await reconcileOnce(fixture, fixture.kube, () => 100_000, pdResponses());
      assert.ok(fixture.writes.includes(STOP));
    });
  }
});
