import { deepEqual, equal, ok } from "node:assert/strict";
import { Semaphore } from "./semaphore.js";

describe("Semaphore", () => {
  it("passes a free slot on when its turn meets somebody busy, who does not lose its turn by that", () => {
    const slots = new Semaphore(1);
    const begun: string[] = [];
    const first = slots.acquireOrRetry(() => undefined);
    equal(
      slots.acquireOrRetry(() => begun.push("busy is called")),
      undefined,
    );
    let idle: (() => void) | undefined;
    const begin = (): void => {
      idle = slots.acquireOrRetry(begin);
      if (idle !== undefined) begun.push("idle saves");
    };
    begin();
    first?.();
    deepEqual(begun, ["busy is called", "idle saves"]);
    const late = slots.acquireOrRetry(() => undefined, true);
    ok(late, "whoever was called saves beside the others");
    equal(
      slots.acquireOrRetry(() => undefined, true),
      undefined,
      "twice the limit is the end",
    );
    late();
    idle?.();
  });
});
