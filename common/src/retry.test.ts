import assert from "node:assert/strict";
import { backoffMs, retry } from "./retry.js";

describe("retry", () => {
  it("ends at a success, a final error or the last attempt, and pauses only between attempts", async () => {
    const run = async (...errors: Error[]) => {
      const pauses: number[] = [];
      const outcome = await retry(() => (errors.length > 0 ? Promise.reject(errors.shift()!) : Promise.resolve("ok")), {
        attempts: 3,
        isRetryable: ({ message }) => message.includes("busy"),
        beforeRetry: (_, retries) => pauses.push(retries),
      }).catch((thrown: unknown) => thrown);
      return [outcome, pauses];
    };
    const [busy, final] = [new Error("busy"), new Error("final")];
    assert.deepEqual(await run(busy, busy), ["ok", [0, 1]]);
    assert.deepEqual(await run(busy, final), [final, [0]]);
    assert.deepEqual(await run(busy, busy, busy), [busy, [0, 1]]);
  });

  it("doubles the backoff up to its maximum, and takes off at most half as jitter", () => {
    const delays = (int?: (bound: number) => number) =>
      [0, 1, 2, 5_000].map((n) => backoffMs({ firstMs: 10, maxMs: 30 }, n, int && { int, bytes: () => Buffer.of() }));
    const [least, most] = [delays(() => 0), delays((bound) => bound - 1)];
    assert.deepEqual(delays(), [10, 20, 30, 30]);
    assert.deepEqual([least, most], [[5, 10, 15, 15], delays()]);
  });
});
