import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { bytes, execute, open, put, settled } from "../testing/test-engine.js";
import { SizeMeter, measureRegion } from "./size-meter.js";

describe("measuring a region", () => {
  it("counts sequences too, and finds a middle among them", async () => {
    const subject = await open();
    await put(subject, "a", "12345678");
    for (let i = 1; i < 10; i++) {
      await execute(subject, { kind: CommandKind.CMD_GET_SEQUENCE, key: bytes(String.fromCharCode(97 + i)), step: 1 });
    }
    const { keys, middleKey = "" } = await settled(subject.env, measureRegion(subject.internal));
    assert.equal(keys, 10);
    assert.match(middleKey, /^[efg]$/);
  });

  it("rests after a walk, unless a limit is passed or the size is unknown", async () => {
    const subject = await open();
    const { load } = subject.internal;
    let nowMs = 0;
    const meter = new SizeMeter({ monotonicMs: () => (nowMs += 10), wallMs: () => 0 });
    /** Overwrites are counted as new keys until a walk finds that there are none. */
    const isWalked = async (): Promise<boolean> => {
      load.put(2 << 20);
      await settled(subject.env, meter.run([subject.internal]));
      return load.approximateKeys === 0;
    };
    assert.deepEqual([await isWalked(), await isWalked()], [true, false]);
    nowMs += 1_000;
    assert.deepEqual([await isWalked(), await isWalked()], [true, false]);
    load.invalidate();
    assert.deepEqual([await isWalked(), await isWalked()], [true, false]);
    meter.limit = { bytes: 3 << 20, keys: 1_000 };
    assert.equal(await isWalked(), true);
  });
});
