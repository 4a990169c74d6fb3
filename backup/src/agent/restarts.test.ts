import assert from "node:assert/strict";
import { listBackups } from "../repository/list.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { parseSchedule } from "./schedule.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

describe("an agent that restarts more often than its tasks are due", () => {
  it("takes bases, verifies, summarizes, and deletes expired chains and orphans @slow", async () => {
    const { time, cluster, store, fault, names, point, newWriter, startAgent } = archiveFixture();
    fault.prefix = "manifests";
    await assert.rejects(point(newWriter()), /full/);
    fault.prefix = undefined;
    const [orphan] = await names("data/");
    for (let run = 0; run < 18; run++) {
      await time.advance(8 * HOUR_MS);
      cluster.write("a", String(run));
      const agent = startAgent({ schedule: parseSchedule("@daily"), retentionMs: 2 * DAY_MS });
      await time.advance(4_000);
      assert.notEqual(agent.status().lastVerifiedTime, undefined);
      await agent.stop();
    }
    const days = (await listBackups(store)).map(({ earliestTime }) => earliestTime?.slice(0, 10));
    assert.deepEqual(days, ["2023-11-18", "2023-11-19", "2023-11-20"]);
    assert.equal(await store.get(orphan!), undefined);
    assert.equal((await names("heads/")).filter((name) => name.includes("summary")).length, 1);
  });

  it("deletes all expired chains but one before a verification has finished", async () => {
    const { time, repository, store, point, newWriter, startAgent } = archiveFixture();
    for (let day = 0; day < 6; day++) {
      await time.advance(2 * DAY_MS);
      await point(newWriter());
    }
    await time.advance(2 * HOUR_MS);
    const get = (name: string) => (name.startsWith("data/") ? new Promise<never>(() => undefined) : store.get(name));
    startAgent({ repository: { ...repository, store: { ...store, get } } });
    await time.advance(4_000);
    assert.equal((await listBackups(store)).length, 2);
  });
});
