import { deepEqual, equal, ok } from "node:assert/strict";
import { Semaphore } from "./semaphore.js";

describe("Semaphore", () => {
  it("grants in order, and more than the total only when nothing else is held", () => {
    const [permits, granted] = [new Semaphore(4), [] as number[]];
    const [first, large] = [3, 9, 1].map((count) => permits.acquire(count, () => granted.push(count)));
    deepEqual(granted, [3]);
    first?.();
    deepEqual(granted, [3, 9]);
    large?.();
    deepEqual(granted, [3, 9, 1]);
  });

  it("lets nobody pass a waiter that has not tried again, until it cancels", () => {
    const [permits, woken] = [new Semaphore(4), [] as string[]];
    const [a, b] = [() => woken.push("a"), () => woken.push("b")];
    deepEqual([permits.tryAcquire(9, b), permits.tryAcquire(1, a)], [true, false]);
    permits.release(9);
    deepEqual([permits.tryAcquire(1, b), woken], [false, ["a"]]);
    permits.cancel(a);
    deepEqual([permits.tryAcquire(1, b), woken], [true, ["a", "b"]]);
  });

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
