import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { bytes, execute, open, put, settled } from "../testing/test-engine.js";
import { measureRegion } from "./size-meter.js";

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
});
