import assert from "node:assert/strict";
import { KeyValue, TxnOp, toBytes, type KeyValueInit } from "@rhea/proto";
import { VirtualTime } from "@rhea/testkit";
import { AttemptQueue } from "./attempt-queue.js";

const put = (key: string) => ({ ops: TxnOp.TXN_PUT, key: Buffer.from(key) });
const check = (key: string, value?: string) => ({
  ...put(key),
  ops: TxnOp.TXN_CHECK,
  expect: value === undefined ? null : Buffer.from(value),
});

function makeQueue() {
  const time = new VirtualTime();
  const queue = new AttemptQueue(time.scheduler);
  const states: string[] = [];
  const enter = (...entries: KeyValueInit[]) => {
    const queued = queue.enter(
      entries.map((entry) => KeyValue.decode(toBytes(KeyValue, entry))),
      false,
    );
    const at = states.push("waits") - 1;
    void queued.waitResult.then((how) => (states[at] = "failedEntry" in how ? `fails ${how.failedEntry}` : how.kind));
    return queued;
  };
  return { enter, statesAfter: (ms: number) => time.advance(ms).then(() => states) };
}

describe("a coordinator's queue of attempts", () => {
  it("starts checks of one key together, but not ahead of an earlier write", async () => {
    const { enter, statesAfter } = makeQueue();
    const all = [check("a"), check("a"), put("a"), check("a"), check("a"), put("b")].map((entry) => enter(entry));
    all[0]!.leave();
    assert.deepEqual(await statesAfter(0), ["start", "start", "waits", "waits", "waits", "start"]);
    all[1]!.leave();
    assert.deepEqual((await statesAfter(0)).slice(2, 5), ["start", "waits", "waits"]);
    all[2]!.leave();
    assert.deepEqual((await statesAfter(0)).slice(3, 5), ["start", "start"]);
  });

  it("fails the same check of those that were waiting before it was evaluated, and no other", async () => {
    const { enter, statesAfter } = makeQueue();
    const [winner, stale] = [enter(put("a")), enter(check("a", ""), put("a"))];
    for (const value of ["", "", "other", undefined]) enter(put("a"), check("a", value));
    winner.leave();
    enter(put("a"), check("a", ""));
    stale.leave(0);
    assert.deepEqual((await statesAfter(0)).slice(2), ["fails 1", "fails 1", "start", "waits", "waits"]);
  });

  it("lets attempts with another first key overtake a stalled one, one after another", async () => {
    const { enter, statesAfter } = makeQueue();
    const all = ["a", "a", "m", "m", "m"].map((key) => enter(put(key), put("z")));
    assert.equal((await statesAfter(499))[2], "waits");
    assert.deepEqual(await statesAfter(1_000), ["start", "waits", "start", "waits", "waits"]);
    all[2]!.leave();
    assert.deepEqual(await statesAfter(0), ["start", "waits", "start", "start", "waits"]);
  });

  it("gives up on an attempt that has waited for five seconds", async () => {
    const { enter, statesAfter } = makeQueue();
    for (const queued of Array.from({ length: 20 }, () => enter(put("a"))).slice(0, 12)) {
      await statesAfter(400);
      queued.leave();
    }
    assert.deepEqual((await statesAfter(200)).slice(12, 14), ["start", "timeout"]);
  });
});
