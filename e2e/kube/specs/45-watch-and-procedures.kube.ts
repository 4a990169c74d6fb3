/** A read replica and a procedure from a ConfigMap; a watch sees every call once while all stores restart. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { note, sleep, useLane } from "../harness/index.js";

const MOVE = new URL("../../../examples/procedures/move.mjs", import.meta.url);

describe("watch and procedures", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const storage = { size: "1Gi" };
  const spec = {
    pd: { replicas: 1, storage },
    stores: { replicas: 4, storage },
    regions: { learners: 1 },
    procedures: { configMap: "bank-1" },
  };
  const storePods = async () => (await demo.pods("store")).map(({ metadata }) => metadata.uid);

  it("Ready means three voters and a learner", async () => {
    const data = { "move.mjs": readFileSync(MOVE, "utf8") };
    await lane.apply({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "bank-1" }, data });
    await demo.apply(spec);
    await demo.untilReady(180_000);
    const { routes } = await (await demo.admin()).regions();
    assert.deepEqual(routes[0]?.region?.peers.map(({ role }) => role).sort(), [0, 0, 0, 1]);
  });

  it("a watch has each call of the procedure once, through a rolling restart", async () => {
    const kv = await demo.connect({ timeoutMs: 120_000 });
    await kv.put("bank/ada", "1000000");
    const watch = await kv.watch({ key: "bank/grace", previous: true });
    const before = await storePods();
    await demo.apply({ ...spec, config: { changelog: { keepSeconds: 600 } } });
    let calls = 0;
    const call = async (): Promise<void> => {
      await kv.execute({ name: "move", version: 1, keys: ["bank/ada", "bank/grace"], args: "1" });
      assert.equal(String(await kv.get("bank/grace", { readFrom: "any" })), String(++calls));
    };
    const endMs = performance.now() + 240_000;
    while ((await storePods()).some((uid) => before.includes(uid))) {
      assert.ok(performance.now() < endMs, "the stores have not restarted");
      await Promise.all([call(), sleep(100)]);
    }
    await demo.untilReady(120_000);
    await call();
    let seen = 0;
    for await (const { value, previous } of watch) {
      assert.deepEqual([Number(previous ?? 0), Number(value)], [seen, ++seen]);
      if (seen === calls) break;
    }
    note("calls watched through a rolling restart", String(seen));
  });
});
