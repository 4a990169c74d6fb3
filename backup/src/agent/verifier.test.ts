import assert from "node:assert/strict";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";

/** An agent that verifies every 20 s, and in full every 200 s. `run` writes before each of its rounds. */
function setUp(baseIntervalMs = Infinity) {
  const fixture = archiveFixture();
  const schedule = (afterMs: number) => afterMs + baseIntervalMs;
  const agent = fixture.startAgent({ verifyIntervalMs: 20_000, fullVerifyIntervalMs: 200_000, schedule });
  const run = async (rounds: number) => {
    for (let i = 0; i < rounds; i++) {
      fixture.cluster.write("a", String(i));
      await fixture.time.advance(5_000);
    }
  };
  return { ...fixture, agent, run };
}

describe("the agent's verification", () => {
  it("downloads each data object once and skips no manifest, across bases", async () => {
    const { time, names, reads, run } = setUp(70_000);
    await run(30);
    await time.advance(25_000);
    const downloads = (prefix: string) => reads.filter((name) => name.startsWith(prefix)).sort();
    assert.deepEqual(downloads("data/"), await names("data/"));
    // A segment's first manifest is read again for its parent.
    const isIncrement = (name: string) => !name.includes("/0000000000-");
    assert.deepEqual(downloads("manifests/").filter(isIncrement), (await names("manifests/")).filter(isIncrement));
  });

  for (const [prefix, at] of [
    ["data/", 0],
    ["manifests/", 0],
    ["manifests/", 2],
  ] as const)
    it(`finds the loss of verified object ${at} in ${prefix} at the next pass`, async () => {
      const { repository, store, logs, names, run } = setUp();
      await run(6);
      const name = (await names(prefix))[at]!;
      await store.delete(name);
      await run(5);
      assert.match(logs.join(), new RegExp(`verification failed: backup object ${name} is missing`));
      assert.deepEqual(await archivedRows(repository), { a: "4", z: "1" });
    });

  it("finds an altered object at each full pass", async () => {
    const { time, agent, repository, store, logs, names } = setUp();
    await time.advance(10_000);
    for (const pass of [1, 2]) {
      await store.put((await names("data/")).at(-1)!, Buffer.of(1));
      await time.advance(200_000);
      assert.equal(logs.filter((line) => line.startsWith("verification failed")).length, pass);
      assert.equal(agent.status().error, undefined);
      assert.deepEqual(await archivedRows(repository), { a: "1", z: "1" });
    }
  });
});
