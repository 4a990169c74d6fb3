import { deepEqual, ifError } from "node:assert/strict";
import { TestDisk } from "@rhea/testkit";
import { IncarnationRegistry, requiredStoreSets } from "../../identity/incarnation-registry.js";
import { LogPositionGossip } from "./log-position-gossip.js";

describe("the witnesses of a disk", () => {
  it("are noted for the groups that run while others wait, and the older ones are kept until all run", async () => {
    const disk = new TestDisk();
    const open = () => IncarnationRegistry.open({ disk, directory: "log", onFailed: ifError });
    const members = { all: [1, 2, 3, 4].map((storeId) => ({ storeId })) };
    let incarnation = 0;
    async function runBeside(storeId: number, start: { hasStarted: boolean; isSettled: boolean }) {
      const lives = await open();
      new LogPositionGossip({
        staleDiskCheck: { authority: "pd", lives, isPdAway: () => true },
        storeId: 1,
        tickMs: 1_000,
        links: { ping: () => undefined, isUp: (id) => id === storeId },
        groups: () => [{ members }],
        durableFrame: () => 1,
      }).onTick(1, start);
      lives.meet(storeId, { incarnation: ++incarnation, bootNonce: Buffer.from("a") });
      await lives.whenDurable(storeId);
      return requiredStoreSets((await open()).requirements);
    }
    deepEqual(await runBeside(2, { hasStarted: true, isSettled: true }), [[2]]);
    deepEqual(await runBeside(4, { hasStarted: false, isSettled: false }), [[2]]);
    deepEqual(await runBeside(3, { hasStarted: true, isSettled: false }), [[2], [3]]);
    deepEqual(await runBeside(4, { hasStarted: true, isSettled: true }), [[4]]);
  });
});
