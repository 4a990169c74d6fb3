import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import type { RegionDescriptor } from "../format/descriptor.js";
import { storesThatHold, type Others } from "../testing/fake-stores.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { OtherStores } from "./other-stores.js";
import { RemovalChecks } from "./removal-check.js";

function region(confVer: number, stores: readonly number[]): RegionDescriptor {
  const peers = stores.map((storeId) => ({ peerId: storeId * 10, storeId, role: PeerRole.VOTER }));
  return { regionId: 7, start: "", end: "", epoch: { confVer, version: 1 }, peers };
}

/** Store 1 is told that its peer 10 was removed; `answers` is what the others say. */
function inquire(toldOf: readonly number[], others: Others = {}) {
  const answers = new Map<number, RegionDescriptor[]>();
  const env = createVirtualEnv({ net: storesThatHold(answers, others) });
  const stores = new OtherStores({ env, clusterId: 1, storeId: 1, resolveStore: (storeId) => `store-${storeId}:1` });
  const removalChecks = new RemovalChecks(stores, env.scheduler, silentLogger);
  const peer = { regionId: 7, peerId: 10, descriptor: region(3, [1, 2, 3]), hasLeft: false, state: "live" };
  const result: { confVer?: number | "stays" } = {};
  const done = (epoch: { confVer: number } | undefined): void => {
    result.confVer = epoch?.confVer ?? "stays";
  };
  void removalChecks.confirm(peer, toldOf).then(done);
  const pass = (ms: number) => env.time.advance(ms);
  return { pass, answers, peer, removalChecks, result };
}

describe("a peer that is said to be removed", () => {
  it("ends once a quorum of its region confirms it, and not before, however long that takes", async () => {
    const { pass, answers, result } = inquire([2, 3, 4]);
    await pass(600_000);
    assert.equal(result.confVer, undefined, "silence proves nothing");
    answers.set(2, [region(4, [2, 3, 4])]);
    await pass(60_000);
    assert.equal(result.confVer, undefined, "one member proves nothing");
    answers.set(4, [region(4, [2, 3, 4])]);
    await pass(60_000);
    assert.equal(result.confVer, 4);
  });

  it("ends within the blink in which the members apply the change", async () => {
    const { pass, answers, result } = inquire([2, 3, 4]);
    for (const storeId of [2, 3]) answers.set(storeId, [region(3, [1, 2, 3])]);
    await pass(40);
    for (const storeId of [2, 3, 4]) answers.set(storeId, [region(4, [2, 3, 4])]);
    await pass(20);
    assert.equal(result.confVer, 4);
  });

  it("finds the members of today through those that it was told of", async () => {
    const { pass, answers, result } = inquire([5]);
    for (const storeId of [5, 6, 7]) answers.set(storeId, [region(9, [5, 6, 7])]);
    await pass(100);
    assert.equal(result.confVer, 9);
  });

  it("stays when a quorum has it as its member: the report was mistaken or forged", async () => {
    const { pass, answers, result } = inquire([99]);
    for (const storeId of [2, 3]) answers.set(storeId, [region(3, [1, 2, 3])]);
    await pass(120_000);
    assert.equal(result.confVer, "stays");
  });

  for (const [whose, others] of [
    ["stores of another cluster, which may answer at old addresses", { clusterId: 77 }],
    ["members that may be older images themselves", { unsureRegions: [7] }],
  ] as const) {
    it(`stays whatever is said by ${whose}`, async () => {
      const { pass, answers, result } = inquire([2, 3, 4], others);
      for (const storeId of [2, 3, 4]) answers.set(storeId, [region(4, [2, 3, 4])]);
      await pass(60_000);
      assert.equal(result.confVer, undefined);
    });
  }

  it("is asked about once, however many report it, and not any more when it has ended", async () => {
    const { pass, answers, peer, removalChecks, result } = inquire([2]);
    const again = removalChecks.confirm(peer, [8]);
    answers.set(8, [region(4, [8])]);
    await pass(100);
    assert.equal(result.confVer, 4);
    assert.equal((await again)?.confVer, 4);
    answers.clear();
    const third = removalChecks.confirm(peer, [8]);
    peer.state = "destroyed";
    await pass(100);
    assert.equal(await third, undefined);
  });
});
