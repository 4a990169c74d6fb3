/**
 * All pods and volumes of the placement driver are gone: the stores serve on, and one command brings everything back.
 */
import assert from "node:assert/strict";
import { checksum, conditionOf, note, startLoad, timed, useLane, type KubeObject } from "../harness/index.js";

describe("a placement driver that lost all of its volumes", () => {
  const lane = useLane({ operator: true });
  const demo = () => lane.rheaCluster("demo");
  const plugin = (...args: readonly string[]) => lane.plugin(["--timeout", "20s", ...args]);
  const range = { start: "data/", end: "data0" };
  let before: Awaited<ReturnType<typeof checksum>>;

  it("three members of PD and three stores with data become Ready", async () => {
    await demo().apply({
      pd: { replicas: 3, storage: { size: "1Gi" } },
      stores: { replicas: 3, storage: { size: "1Gi" } },
      failover: { deadAfterSeconds: 20 },
    });
    await demo().untilReady(120_000);
    const client = await demo().connect();
    for (let at = 0; at < 500; at++) await client.put(`data/${at}`, `${at}`);
    before = await checksum(client, range);
  });

  it("is Blocked with the command to type; no store is touched and all of them serve", async () => {
    const claims = (await lane.list<KubeObject>("PersistentVolumeClaim")).map(({ metadata }) => metadata.name);
    const stores = async () => (await demo().pods("store")).map(({ metadata }) => metadata.uid).sort();
    const pods = await stores();
    const load = await startLoad(await demo().connect(), { writers: 2, pauseMs: 20 });
    for (const name of claims.filter((claim) => claim.includes("-pd-")))
      await lane.remove("PersistentVolumeClaim", name);
    for (const { metadata } of await demo().pods("pd"))
      await lane.remove("Pod", metadata.name, { gracePeriodSeconds: 0 });
    await demo().until(
      "Blocked names the way out",
      (cluster) => /kubectl rhea pd demo rebuild/.test(conditionOf(cluster, "Blocked")?.message ?? ""),
      120_000,
    );
    assert.deepEqual(await stores(), pods);
    const seen = await load.stop();
    note("PD lost whole: longest pause", `${seen.maxPauseMs} ms`);
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
    assert.deepEqual(await checksum(await demo().connect(), range), before);
  });

  it("kubectl rhea pd demo rebuild makes it Ready again, with three members and all keys", async () => {
    const { seconds } = await timed(async () => {
      const { code, out, err } = await plugin("pd", "demo", "rebuild", "--yes");
      assert.equal(code, 0, out + err);
      await demo().untilReady(180_000);
    });
    note("PD rebuilt to Ready", `${seconds} s`);
    assert.equal((await (await demo().admin()).members()).length, 3);
    assert.deepEqual(await checksum(await demo().connect(), range), before);
  });
});
