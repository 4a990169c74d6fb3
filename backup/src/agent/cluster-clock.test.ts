import assert from "node:assert/strict";
import { listBackups, listPoints } from "../repository/list.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** A chain for each of the past days. Only the agent's clock follows `setClockError`, unless no store tells. */
async function history(days: number, storeCount: number) {
  const fixture = archiveFixture();
  const { time, cluster, point, newWriter, trueMs } = fixture;
  cluster.storeTimesMs = () => Array.from({ length: storeCount }, trueMs);
  for (let day = 0; day < days; day++) {
    await time.advance(DAY_MS);
    await point(newWriter());
  }
  return fixture;
}

describe("an agent with a wrong clock", () => {
  for (const storeCount of [1, 3])
    for (const hours of [-720, -2, 2, 720])
      for (const when of ["from its start", "later"])
        it(`goes by ${storeCount} stores if it is ${hours} h off ${when}, and warns`, async () => {
          const { time, cluster, repository, store, startAgent, trueMs, setClockError } = await history(4, storeCount);
          if (when === "from its start") setClockError(hours * HOUR_MS);
          const agent = startAgent({ retentionMs: 7 * DAY_MS, schedule: (afterMs) => afterMs + HOUR_MS });
          await time.advance(6_000);
          setClockError(hours * HOUR_MS);
          const times: number[] = [];
          for (const value of ["0", "1"]) {
            cluster.write("a", value);
            await time.advance(5_000);
            times.push(trueMs());
          }
          assert.match(agent.status().warning ?? "", hours > 0 ? /clock is ahead/ : /clock is behind/);
          for (const [at, atMs] of times.entries())
            assert.deepEqual(await archivedRows(repository, { atMs }), { a: String(at), z: "1" });
          assert.equal((await listBackups(store)).length, 4);
          setClockError(0);
          await time.advance(5_000);
          assert.equal(agent.status().warning, undefined);
        });

  it("is not misled by one store of three", async () => {
    const { cluster, store, once, trueMs } = await history(0, 3);
    for (const offsetMs of [DAY_MS, -DAY_MS]) {
      cluster.storeTimesMs = () => [trueMs() + offsetMs, trueMs(), trueMs()];
      await once();
    }
    assert.deepEqual(
      (await listPoints(store)).map(({ time }) => Date.parse(time)),
      [trueMs(), trueMs()],
    );
  });

  for (const hours of [2, 720])
    it(`loses neither history nor later writes if all clocks are ${hours} h ahead for a minute`, async () => {
      const { time, cluster, repository, names, startAgent, setClockError } = await history(4, 0);
      const before = await names();
      setClockError(hours * HOUR_MS);
      const agent = startAgent({ retentionMs: 7 * DAY_MS });
      await time.advance(61_000);
      setClockError(0);
      cluster.write("a", "2");
      await time.advance(5_000);
      for (const atMs of [undefined, time.clock.wallMs()])
        assert.deepEqual(await archivedRows(repository, { atMs }), { a: "2", z: "1" });
      assert.deepEqual(
        (await names()).filter((name) => before.includes(name)),
        before,
      );
      await agent.stop();
      cluster.copies.length = 0;
      startAgent({ retentionMs: 7 * DAY_MS });
      await time.advance(6_000);
      assert.deepEqual(cluster.copies, []);
    });
});
