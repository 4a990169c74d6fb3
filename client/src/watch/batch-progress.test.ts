import assert from "node:assert/strict";
import { toLatin1 } from "@rhea/common";
import { KeyChange, type ChangeMark } from "@rhea/proto";
import * as fc from "fast-check";
import { BatchProgress } from "./batch-progress.js";
import { clipTo, decodePosition, encodePosition } from "./position.js";

const RANGES = [
  { start: "", end: "m" },
  { start: "m", end: "" },
];
const positionAt = (step: number) =>
  RANGES.map((range) => ({ ...range, from: { step, key: Buffer.alloc(0), history: 1 } }));
const isBefore = ({ step, key }: KeyChange, mark: ChangeMark): boolean =>
  step < mark.step || (step === mark.step && Buffer.compare(key, mark.key) < 0);

describe("the position within a batch", () => {
  it("has passed exactly the delivered changes, in any order that keeps each key's", async () => {
    const writes = fc.array(fc.record({ key: fc.constantFrom("a", "b", "c", "x", "y"), rank: fc.nat() }));
    await fc.assert(
      fc.property(writes, (list) => {
        const changes = list.map(({ key }, at) =>
          KeyChange.decode(KeyChange.encode({ key: Buffer.from(key), step: 2 * at + 2 }).finish()),
        );
        const ofKey = Map.groupBy(changes, ({ key }) => toLatin1(key));
        const order = list.toSorted((a, b) => a.rank - b.rank).flatMap(({ key }) => ofKey.get(key)?.shift() ?? []);
        const logs = [true, false].map((isLow) => changes.filter(({ key }) => toLatin1(key) < "m" === isLow));
        const progress = new BatchProgress(positionAt(1), { logs, ranges: RANGES, end: positionAt(1_000) });
        for (const [at, change] of order.entries()) {
          progress.add(change);
          const { position } = decodePosition(encodePosition(progress.position, 1));
          const isPassed = (one: KeyChange): boolean =>
            clipTo(position, { start: toLatin1(one.key), end: `${toLatin1(one.key)}\0` }).every(({ from }) =>
              isBefore(one, from),
            );
          assert.deepEqual(order.filter(isPassed), order.slice(0, at + 1));
        }
      }),
    );
  });
});
