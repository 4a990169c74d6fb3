import { deepEqual, equal, ok } from "node:assert/strict";
import { SaveSemaphore } from "./save-semaphore.js";

describe("SaveSemaphore", () => {
  it("passes a free slot on when its turn meets somebody busy, who does not lose its turn by that", () => {
    const slots = new SaveSemaphore(1);
    const begun: string[] = [];
    const first = slots.take(() => undefined);
    equal(
      slots.take(() => begun.push("busy is called")),
      undefined,
    );
    let idle: (() => void) | undefined;
    const begin = (): void => {
      idle = slots.take(begin);
      if (idle !== undefined) begun.push("idle saves");
    };
    begin();
    first?.();
    deepEqual(begun, ["busy is called", "idle saves"]);
    const late = slots.take(() => undefined, true);
    ok(late, "whoever was called saves beside the others");
    equal(
      slots.take(() => undefined, true),
      undefined,
      "twice the limit is the end",
    );
    late();
    idle?.();
  });
});
