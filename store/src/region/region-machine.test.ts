import assert from "node:assert/strict";
import { VirtualStores } from "../testing/virtual-stores.js";

describe("a store whose engine is behind", () => {
  it("leaves a follower's bulk writes in the log, and applies small writes and a leader's @slow", async () => {
    const stores = await new VirtualStores().begin("m");
    await stores.lead(1, 1);
    await stores.lead(2, 2);
    const { overlay } = stores.replica(1, 2).context;
    let finishFlush = (): void => undefined;
    const flushed = new Promise<void>((resolve) => (finishFlush = resolve));
    Object.defineProperty(overlay, "isBehind", { value: true });
    overlay.flush = () => flushed;
    const applied = async () => {
      await stores.time.advance(1_000);
      return ["a", "b", "n"].filter((key) => overlay.get(`d${key}`) !== undefined);
    };

    await stores.put(1, "a", "small");
    assert.deepEqual(await applied(), ["a"]);
    await stores.put(1, "b", "v".repeat(8_000));
    await stores.put(2, "n", "v".repeat(8_000));
    assert.deepEqual(await applied(), ["a", "n"]);
    finishFlush();
    assert.deepEqual(await applied(), ["a", "b", "n"]);
  });
});
