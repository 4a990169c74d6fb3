import assert from "node:assert/strict";
import { silentLogger, subtractRanges, type KeyRange } from "@rhea/common";
import { settle } from "@rhea/testkit";
import { PENDING_CLEAR_RANGE } from "../format/keys.js";
import { createFakeKv, openOverlay, type FakeKv } from "../testing/fake-kv.js";
import { KeySample } from "../overlay/key-sample.js";
import { PendingClears } from "./pending-clears.js";

async function start(kv: FakeKv, owned: readonly KeyRange[] = []) {
  const overlay = await openOverlay(kv);
  const ranges = { owned: () => owned, retained: () => [] };
  const clears = new PendingClears({
    kv,
    overlay,
    sample: new KeySample(overlay),
    ...ranges,
    logger: silentLogger,
    onFailed: assert.ifError,
  });
  clears.start();
  return { overlay, clears };
}

describe("pending clears", () => {
  it("frees a range only once no record of the clear is left, so that none can hit what comes next", async () => {
    const kv = createFakeKv({ da: "1", dz: "2" });
    const { overlay, clears } = await start(kv);
    const records = (): Promise<readonly unknown[]> => kv.iterate(PENDING_CLEAR_RANGE).next(10);
    clears.add({ start: "a", end: "m" });
    overlay.scheduleFlush();
    const clearRange = kv.clearRange.bind(kv);
    // Another region's batch is on its way when the range is empty.
    kv.clearRange = async (start, end) => {
      await clearRange(start, end);
      if (!start.startsWith("d")) return;
      kv.hold();
      overlay.put("dy", Buffer.from("3"));
      overlay.scheduleFlush();
    };
    const state = { isFree: false };
    const finished = clears.finish({ start: "b", end: "c" }).then(() => (state.isFree = true));
    await settle();
    assert.equal(kv.get("da"), undefined);
    assert.equal((await records()).length, 1);
    assert.equal(state.isFree, false);
    kv.release();
    await finished;
    assert.deepEqual(await records(), []);
    assert.equal(clears.size, 0);
  });

  it("leave alone what a live region owns, also where they were asked to clear everything", async () => {
    const kv = createFakeKv({ da: "1", dm: "2", dz: "3", sm: "4", sz: "5" });
    const { clears } = await start(kv, [{ start: "b", end: "n" }]);
    clears.add({ start: "", end: "" });
    await clears.finish({ start: "", end: "" });
    const left = await kv.iterate({ start: "d", end: "t" }).next(10);
    assert.deepEqual(
      left.map(({ key }) => key),
      ["dm", "sm"],
    );
  });

  it("know what is left of a range without others", () => {
    const left = (start: string, end: string, ...others: [string, string][]) =>
      subtractRanges(
        { start, end },
        others.map(([from, to]) => ({ start: from, end: to })),
      ).map((part) => `${part.start}-${part.end}`);
    assert.deepEqual(left("", ""), ["-"]);
    assert.deepEqual(left("", "", ["b", "d"], ["f", ""]), ["-b", "d-f"]);
    assert.deepEqual(left("a", "c", ["", ""]), []);
    assert.deepEqual(left("a", "c", ["c", ""], ["", "a"]), ["a-c"]);
    assert.deepEqual(left("a", "e", ["b", "c"], ["c", "d"]), ["a-b", "d-e"]);
    assert.deepEqual(left("a", "", ["b", ""]), ["a-b"]);
  });
});
