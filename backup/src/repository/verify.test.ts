import assert from "node:assert/strict";
import * as fc from "fast-check";
import { rejection } from "@rhea/testkit";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { pointId } from "./names.js";
import { verifyPoint } from "./verify.js";

describe("verifying a damaged backup", () => {
  it("names the last point that restores, across restarts and bases @slow", async () => {
    const steps = fc.array(fc.constantFrom("small", "small", "large", "restart", "base"), { minLength: 6 });
    const damage = fc.array(fc.tuple(fc.nat(), fc.boolean()), { minLength: 1, maxLength: 3 });
    const property = fc.property(steps, damage, async (kinds, faults) => {
      const { cluster, repository, store, names, newWriter, point } = archiveFixture();
      const ids: string[] = [];
      let writer = newWriter();
      for (const kind of kinds) {
        const { state } = writer;
        if (kind === "restart") writer = newWriter({ resume: state });
        if (kind === "base") writer = newWriter({ reuse: () => state });
        cluster.write("a", "v".repeat(kind === "large" ? 70_000 : 1));
        ids.push(pointId((await point(writer)).entry));
      }
      const objects = [...(await names("data/")), ...(await names("manifests/"))];
      for (const [at, isLost] of faults) {
        const name = objects[at % objects.length]!;
        await (isLost ? store.delete(name) : store.put(name, Buffer.of(1)));
      }
      let last: string | undefined;
      for (const id of ids) if (await archivedRows(repository, { id }).catch(() => false)) last = id;
      if (last === ids.at(-1)) {
        assert.equal((await verifyPoint(repository)).id, last);
        return;
      }
      const message = last === undefined ? /no earlier point is intact$/ : new RegExp(`use --id ${last}$`);
      await assert.rejects(verifyPoint(repository), { code: "CORRUPTION", message });
    });
    await fc.assert(property, { numRuns: 15 });
  });

  it("offers neither a later point nor another cluster's", async () => {
    const { cluster, repository, store, newWriter, point } = archiveFixture();
    const intact = await point(newWriter());
    cluster.clusterId = 8;
    await point(newWriter());
    cluster.clusterId = 7;
    const damaged = await point(newWriter());
    await point(newWriter());
    await store.delete(damaged.objects[0]!.name);
    for (const selector of [{ id: pointId(damaged.entry) }, { atMs: damaged.timeMs, clusterId: 7 }])
      assert.ok((await rejection(verifyPoint(repository, selector))).message.endsWith(pointId(intact.entry)));
  });
});
