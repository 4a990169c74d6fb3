import assert from "node:assert/strict";
import { mock } from "node:test";
import { AlarmResponse } from "@rhea/proto/etcd";
import { Rig } from "../testing/test-cluster.js";

describe("a keyspace without a quorum", () => {
  it("gives a hash but no snapshot, also after a restart, and only when an election would be over", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    await rig.rest();
    rig.log.elect(0);
    assert.match((await rig.at(2).ask("HashKV", {}, { timeoutMs: 1_000 })).error ?? "", /^4 /);
    rig.rebuild(2);
    await rig.time.advance(3_500);
    await rig.at(2).must("HashKV", {});
    assert.match((await rig.at(2).ask("Snapshot", {})).error ?? "", /^14 /);
  });

  it("gives a snapshot that has waited for the next leader", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    rig.log.elect(0);
    await rig.time.advance(2_700);
    const call = rig.at(2).begin("Snapshot", {});
    rig.log.elect(1);
    assert.equal((await call.answer()).error, undefined);
  });

  it("gives a hash to root alone, as it gave a snapshot @slow", async () => {
    const rig = await Rig.start();
    const caller = rig.at(2);
    for (const name of ["root", "guest"]) await caller.must("UserAdd", { name, password: "p" });
    await caller.must("UserGrantRole", { user: "root", role: "root" });
    await caller.must("AuthEnable", {});
    const root = await caller.must("Authenticate", { name: "root", password: "p" });
    const guest = await caller.must("Authenticate", { name: "guest", password: "p" });
    for (const name of ["Snapshot", "HashKV"] as const) {
      if (name === "HashKV") {
        rig.log.elect(0);
        await rig.time.advance(3_500);
      }
      assert.match((await caller.ask(name, {})).error ?? "", /user name is empty/);
      assert.match((await caller.ask(name, {}, { token: guest.token })).error ?? "", /permission denied/);
      await caller.must(name, {}, { token: root.token });
    }
  });
});

describe("a NOSPACE alarm", () => {
  it("is changed under the request's member, and listed under the leader", async () => {
    const caller = (await Rig.start()).at(2);
    const membersOf = async (action: 0 | 1 | 2, memberId = 0) => {
      const call = caller.open("Alarm");
      // Read the gRPC message itself, because the test client omits member IDs.
      const write = mock.method(call, "write");
      assert.equal((await call.send({ action, memberId, alarm: 1 }).answer()).error, undefined);
      const framed = Buffer.concat(write.mock.calls.map((one) => one.arguments[0]));
      return AlarmResponse.decode(framed.subarray(5)).alarms.map((alarm) => alarm.memberId);
    };
    for (const memberId of [0, 3, 2 ** 63]) {
      assert.deepEqual(await membersOf(1, memberId), [memberId]);
      assert.deepEqual(await membersOf(0), [1]);
      assert.deepEqual(await membersOf(2, memberId), [memberId]);
      assert.deepEqual(await membersOf(0), []);
    }
  });
});
