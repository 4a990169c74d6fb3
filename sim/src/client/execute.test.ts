import assert from "node:assert/strict";
import { compileProcedures } from "@rhea/store";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

const adding = (amount: number) => {
  const text = `export const name = "add", version = 1;
    export function run([key]) { key.put(String(Number(key.get() ?? 0) + ${amount})); return key.get(); }`;
  return compileProcedures([{ file: "add.mjs", text }]);
};
const ADD = { name: "add", version: 1, keys: ["a"] };

/** `amounts`: what the procedure of each store adds; 0: the store has none. Region 10 is on the first three. */
async function worldOf(...amounts: number[]) {
  const loaded = amounts.map((amount) => (amount === 0 ? [] : adding(amount)));
  const sim = await makeSimulation([], {}, amounts.length, { proceduresOf: (storeId) => loaded[storeId - 1]! });
  return { ...sim, add: () => sim.time.finish(sim.client.execute(ADD)) };
}

describe("execute on several stores", () => {
  for (const [amounts, why] of [
    [[0, 1, 1], /store 1 has no procedure add@1/],
    [[1, 1, 0], /store 3 has no procedure add@1/],
    [[1, 2, 1], /store 2 has other code than store 1 for procedure add@1/],
  ] as const) {
    it(`is refused where ${why.source}`, async () => {
      const { add, stores } = await worldOf(...amounts);
      const { code, message, details } = await rejection(add());
      assert.deepEqual([code, details.maybeApplied, await stores.data()], ["PROCEDURE_NOT_FOUND", false, {}]);
      assert.match(message, why);
    });
  }

  it("is refused from the moment that a store without the procedure has a replica, until it has none", async () => {
    const { add, stores } = await worldOf(1, 1, 1, 0);
    assert.equal(await add(), "1");
    await stores.addLearner(10, 4);
    await assert.rejects(add(), { message: /store 4 has no procedure/ });
    await stores.move(10, [1, 2, 3]);
    assert.equal(await add(), "2");
  });

  for (const amount of [0, 100]) {
    it(`goes on without a store that is away, which then applies the leader's code and not its own (${amount})`, async () => {
      const { add, stores, time } = await worldOf(1, 1, amount);
      stores.cutOff(3);
      assert.equal(await add(), "1");
      assert.equal(await add(), "2");
      // Soon, so that it catches up from the log and not from a snapshot.
      stores.reconnect();
      await time.advance(1_000);
      await stores.elect(10, 3);
      assert.deepEqual(await stores.data(), { a: "2" });
      await assert.rejects(add(), { code: "PROCEDURE_NOT_FOUND" });
    });
  }

  it("goes on without a store that was known to have the procedure, but not without one that lacked it @slow", async () => {
    const [good, bad] = [await worldOf(1, 1, 1), await worldOf(1, 1, 0)];
    for (const { add, stores, time } of [good, bad]) {
      await add().catch(() => undefined);
      stores.cutOff(3);
      await time.advance(60_000);
    }
    assert.equal(await good.add(), "2");
    await assert.rejects(bad.add(), { code: "PROCEDURE_NOT_FOUND" });
  });

  it("applies a call once when its answer is lost", async () => {
    const { add, proxy, stores } = await worldOf(1, 1, 1);
    await add();
    const before = proxy.seen.length;
    proxy.intercept = () => (proxy.seen.length <= before + 1 ? "apply-and-drop" : "serve");
    assert.deepEqual([await add(), await stores.data()], ["2", { a: "2" }]);
    assert.ok(proxy.seen.length > before + 1);
  });

  it("refuses a malformed call before it sends anything", async () => {
    const { client, proxy } = await worldOf(1, 1, 1);
    for (const problem of [{ keys: [] }, { keys: "ab" }, { version: 1.5 }, { name: undefined }, { args: {} }])
      await assert.rejects(client.execute({ ...ADD, ...(problem as object) }), { code: "INVALID_ARGUMENT" });
    assert.deepEqual(proxy.seen, []);
  });
});
