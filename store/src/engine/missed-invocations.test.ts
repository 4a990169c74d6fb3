import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import type { MissedRange } from "../base/api.js";
import { voters } from "../testing/fake-stores.js";
import { REGION, bytes, leave, open, openBeside, put, sendSnapshot, settled } from "../testing/test-engine.js";

describe("a store reports the range whose invocations end", () => {
  let missed: string[] = [];
  const invocations = {
    onInvoked: () => undefined,
    onMissed: ({ start, end }: MissedRange) => missed.push(`${String(start ?? "")}..${String(end ?? "")}`),
  };
  beforeEach(() => (missed = []));

  for (const stores of [undefined, [1, 2]])
    it(`when its replica applies its removal, ${stores ? "and waits for a quorum" : "and ends at once"}`, async () => {
      const subject = await openBeside({ invocations, stores });
      await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
      assert.deepEqual([missed, subject.engine.hasReplica("x")], [[], true]);
      await leave(subject, 20);
      assert.deepEqual(
        [missed, subject.engine.hasReplica("a"), subject.engine.hasReplica("x")],
        [["m.."], true, false],
      );
    });

  it("when it learns of the removal from PD", async () => {
    const { engine, env, answers, region } = await openBeside({ invocations });
    const proof = { ...region.descriptor, epoch: { confVer: 3, version: 1 }, peers: voters(12, 13, 14) };
    for (const storeId of [2, 3]) answers.set(storeId, [proof]);
    await settled(env, engine.destroyPeer(REGION, 11, proof));
    assert.deepEqual([missed, engine.hasReplica("a")], [[".."], false]);
  });

  it("when its replica fails", async () => {
    const { engine, internal } = await open({ invocations });
    internal.reportFault(new RheaError("CORRUPTION", "a damaged row"));
    assert.deepEqual([missed, engine.hasReplica("a")], [[".."], false]);
  });

  it("when a snapshot shows that a part has split off", async () => {
    const [source, subject] = [await open(), await openBeside({ invocations })];
    await put(source, "a", "1");
    await settled(source.env, source.region.split(bytes("m"), 20, [21]));
    await settled(subject.env, (await sendSnapshot(source.internal, subject))(subject.internal));
    assert.deepEqual([missed, subject.engine.hasReplica("x")], [["m..", "..m"], false]);
  });
});
