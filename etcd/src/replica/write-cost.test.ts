import assert from "node:assert/strict";
import { CompareTarget, SortTarget } from "@rhea/proto/etcd";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const times = <T>(length: number, make: () => T): T[] => Array.from({ length }, make);
const requestPut = { key: "k" };
const comparing = (span: object, count: number) => ({
  compare: times(count, () => ({ ...span, target: CompareTarget.VALUE })),
  success: [{ requestPut }],
});

describe("writes that are in the log together", function () {
  this.timeout(60_000);
  let rig: Rig;
  beforeEach(async () => {
    rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 600 });
  });

  /** How many of them get there while nothing is committed. */
  async function taken(count: number, begin: () => unknown): Promise<number> {
    rig.log.isHeld = true;
    await rig.time.advance(10);
    const before = rig.log.proposed.length;
    times(count, begin);
    await rig.time.advance(100);
    return rig.log.proposed.length - before;
  }

  it("are few if those ahead will fill the range that they read @slow", async () => {
    const success = keysUpTo(128).map((key) => ({ requestPut: { key } }));
    await taken(4, () => rig.at(1).begin("Txn", { success }));
    assert.equal(await taken(100, () => rig.at(1).begin("Txn", comparing(ALL, 128))), 2);
  });

  it("are few if one ahead will put the long value that they read @slow", async () => {
    await taken(1, () => rig.at(1).begin("Put", { key: "k", value: "v".repeat(1 << 20) }));
    assert.equal(await taken(100, () => rig.at(1).begin("Txn", comparing(requestPut, 128))), 2);
  });

  it("are few if they read ranges under a leader that may not have applied all", async () => {
    rig.log.elect(2);
    assert.equal(await taken(100, () => rig.at(2).begin("Txn", comparing(ALL, 128))), 1);
  });

  for (const storeId of [1, 2])
    it(`are none whose call at store ${storeId} has timed out while they waited @slow`, async () => {
      const count = await taken(1_500, () => rig.at(storeId).begin("Put", requestPut));
      await rig.time.advance(8_000);
      rig.log.isHeld = false;
      rig.log.commit();
      const { header } = await rig.at(storeId).must("Put", requestPut);
      assert.deepEqual([count, header?.revision], [1_024, 1_026]);
      assert.equal(rig.peer(1).replica.tenant.budgets.requests.usedBytes, 0);
    });

  it("are none that read thousands of values which may share their blocks with a long one @slow", async () => {
    const ask = async (count: number) =>
      (await rig.at(1).ask("Txn", comparing({ key: "k", rangeEnd: "l" }, count))).error ?? "";
    await rig.at(1).fill(keysUpTo(1_000));
    assert.equal(await ask(10), "");
    const long = { key: "a", value: "v".repeat(1 << 20) };
    const puts = [
      ...times(4, () => rig.at(1).begin("Put", long)),
      ...times(5, () => rig.at(1).begin("Txn", { success: [{ requestPut: long }] })),
    ];
    rig.log.isHeld = true;
    await rig.time.advance(100);
    assert.match(await ask(10), /too many requests/);
    rig.log.isHeld = false;
    rig.log.commit();
    for (const put of puts) await put.answer();
    assert.match(await ask(10), /too many keys/);
    assert.equal(await ask(5), "");
    rig.peer(1).replica.state.update({ isAuthEnabled: true });
    assert.match(await ask(10), /user name is empty/);
  });

  it("may compare the values of a range of deleted keys beside a long one @slow", async () => {
    const span = { key: "k", rangeEnd: "l" };
    await rig.at(1).fill(keysUpTo(1_000));
    await rig.at(1).must("Put", { key: "a", value: "v".repeat(1 << 20) });
    await rig.at(1).must("DeleteRange", span);
    await rig.at(1).must("Txn", comparing(span, 10));
  });

  it("may compare a range's values behind any amount of short ones @slow", async () => {
    const success = keysUpTo(10).map((key) => ({ requestPut: { key, value: "v".repeat(12_000) } }));
    await taken(100, () => rig.at(1).begin("Txn", { success }));
    const call = rig.at(1).begin("Txn", comparing(ALL, 1));
    await rig.time.advance(100);
    rig.log.isHeld = false;
    rig.log.commit();
    assert.equal((await call.answer()).error, undefined);
  });

  it("are fewer if they step over deleted keys @slow", async () => {
    await rig.at(1).fill(keysUpTo(10_000));
    await rig.at(1).must("DeleteRange", ALL);
    assert.ok((await taken(400, () => rig.at(1).begin("DeleteRange", ALL))) < 200);
  });

  for (const [method, request] of [
    ["Put", { key: "k", lease: 1n }],
    ["LeaseRevoke", { id: 1n }],
  ] as const)
    it(`are fewer if a ${method} has the rights to a lease's keys checked @slow`, async () => {
      const { state } = rig.peer(1).replica;
      for (const key of keysUpTo(10_000)) state.put(key, Uint8Array.of(), 1n, undefined);
      assert.equal(await taken(400, () => rig.at(1).begin(method, request)), 400);
      if (method === "Put") state.update({ isAuthEnabled: true });
      else rig.at(1).begin("AuthEnable", {});
      assert.ok((await taken(400, () => rig.at(1).begin(method, request))) < 110);
    });

  for (const method of ["RoleAdd", "RoleDelete", "Compact", "Alarm"] as const)
    it(`are few of ${method}`, async () => {
      assert.equal(await taken(100, () => rig.at(1).begin(method, { name: "r", action: 2, alarm: 1 })), 16);
    });

  for (const [what, request] of Object.entries({
    "swap a value": comparing(requestPut, 1),
    "take a lock": { success: [{ requestPut }, { requestRange: { ...ALL, sortTarget: SortTarget.BY_CREATE } }] },
  }))
    it(`are many if they ${what}, however much was written before`, async () => {
      for (let count = 0; count < 4; count++) await rig.at(1).must("Put", { key: "a", value: "v".repeat(1 << 20) });
      assert.equal(await taken(300, () => rig.at(1).begin("Txn", request)), 300);
    });
});
