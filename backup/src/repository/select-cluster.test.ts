import assert from "node:assert/strict";
import { STARTED_EMPTY } from "@rhea/proto";
import { archiveFixture } from "../testing/archive-fixture.js";
import { listChains } from "./catalog.js";
import type { Manifest } from "./manifest.js";
import { pointId } from "./names.js";
import { resolvePoint } from "./resolve.js";
import type { PointSelector } from "./restore-point.js";
import { relatedChains } from "./select-cluster.js";
import { encodeSite, putSiteObject } from "./sites.js";

function sharedRepository() {
  const fixture = archiveFixture();
  const { cluster, point, newWriter, repository } = fixture;
  return {
    ...fixture,
    archive: (clusterId: number, source?: Manifest) => {
      Object.assign(cluster, { clusterId, restoredFrom: source === undefined ? "" : pointId(source.entry) });
      return point(newWriter());
    },
    chosen: async (selector?: PointSelector) => (await resolvePoint(repository, selector)).clusterId,
  };
}

describe("choosing among clusters", () => {
  it("passes over a drill's copy, and follows successors", async () => {
    const { archive, chosen } = sharedRepository();
    await archive(8, await archive(7));
    const last = await archive(7);
    await archive(8);
    assert.equal(await chosen(), 7);
    assert.equal(await chosen({ preferredClusterId: 8 }), 8);
    await archive(10, await archive(9, last));
    await archive(8);
    assert.equal(await chosen(), 10);
    assert.deepEqual([await chosen({ successorOf: 7 }), await chosen({ successorOf: 8 })], [10, 8]);
    assert.equal(await chosen({ atMs: last.timeMs, preferredClusterId: 10 }), 7);
  });

  it("passes over a cluster that came back empty, once its predecessor was restored", async () => {
    const { archive, chosen } = sharedRepository();
    const original = await archive(7);
    await archive(8);
    await assert.rejects(chosen(), /several clusters/);
    await archive(9, original);
    assert.equal(await chosen(), 9);
  });

  it("takes a promoted standby for the cluster that it replaced, not an older one of that name", async () => {
    const { cluster, point, newWriter, repository, chosen } = sharedRepository();
    const archive = (clusterId: number, clusterName: string) => {
      Object.assign(cluster, { clusterId, restoredFrom: STARTED_EMPTY });
      return point(newWriter({ clusterName }));
    };
    await archive(6, "east");
    const { timeMs } = await archive(7, "east");
    await archive(8, "west");
    await archive(7, "east"); // diverged writes
    const epochs = [7, 8].map((clusterId, at) => ({ epoch: at + 1, clusterId, sinceMs: at * timeMs }));
    const record = encodeSite({ groupId: 7, clusterId: 8, role: "Primary", wantsPrimary: true, epochs });
    await putSiteObject(repository, { clusterId: 8, generation: 1 }, "record", Buffer.from(record));
    for (const selector of [{ clusterName: "east" }, { successorOf: 7 }, { preferredClusterId: 7 }])
      assert.equal(await chosen(selector), 8);
    assert.equal(await chosen({ atMs: timeMs, preferredClusterId: 8 }), 7);
    assert.equal(await chosen({ clusterId: 7 }), 7);
    const history = await relatedChains(repository, await listChains(repository.store), 8);
    assert.deepEqual(
      history.map(({ clusterId }) => clusterId),
      [7, 8, 7],
    );
  });

  it("asks among clusters that ran side by side, even if one was restored", async () => {
    const { archive, chosen } = sharedRepository();
    await archive(7);
    await archive(8);
    await archive(9, await archive(7));
    await assert.rejects(chosen(), /several clusters/);
  });

  it("knows a copy after its first point and its source's have expired", async () => {
    const { archive, chosen, names, store } = sharedRepository();
    await archive(8, await archive(7));
    const expired = await names();
    await archive(7);
    await archive(8);
    for (const name of expired) await store.delete(name);
    assert.equal(await chosen(), 7);
  });

  it("asks when a copy has outlived its source by a day", async () => {
    const { archive, chosen, time } = sharedRepository();
    await archive(8, await archive(7));
    await archive(7);
    await time.advance(86_400_000);
    await archive(8);
    await assert.rejects(chosen(), /--source-cluster/);
  });

  it("follows the successor of a cluster that still writes partial points", async () => {
    const { archive, chosen, cluster } = sharedRepository();
    await archive(8, await archive(7));
    cluster.leaderless = "z";
    await archive(7);
    assert.equal(await chosen(), 8);
  });

  it("skips a successor without a usable point, and warns", async () => {
    const { archive, chosen, cluster, repository } = sharedRepository();
    const source = await archive(7);
    cluster.leaderless = "z";
    await archive(8, source);
    assert.match((await resolvePoint(repository)).warnings.join(), /using cluster 7, but cluster 8/);
    assert.equal(await chosen({ covering: [{ start: "a", end: "b" }] }), 8);
  });
});
