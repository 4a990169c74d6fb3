import assert from "node:assert/strict";
import { Rig, keysUpTo } from "./testing/rig.js";

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const MEBIBYTE = "x".repeat(1 << 20);

describe("a hostile tenant", function () {
  this.timeout(60_000);

  it("gets few puts that copy their values into one entry", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    const requestPut = { key: "k", ignoreValue: true };
    const puts = times(100, () => rig.at(1).begin("Put", requestPut));
    const nested = times(100, () =>
      rig.at(1).begin("Txn", { success: [{ requestTxn: { success: [{ requestPut }] } }] }),
    );
    for (const call of [...puts, ...nested]) assert.equal((await call.answer()).error, undefined);
    assert.equal(Math.max(...rig.log.entries.map(({ commands }) => commands.length)), 8);
  });

  it("cannot copy over 16 MiB of values with one transaction", async () => {
    const caller = (await Rig.start()).at(1);
    for (const key of keysUpTo(17)) await caller.must("Put", { key, value: MEBIBYTE });
    const success = keysUpTo(17).map((key) => ({ requestPut: { key, ignoreValue: true } }));
    assert.equal((await caller.ask("Txn", { success })).error, "3 etcdserver: request is too large");
    assert.equal((await caller.must("Txn", { success: success.slice(2) })).header?.revision, 19);
  });
});
