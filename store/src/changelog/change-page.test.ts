import assert from "node:assert/strict";
import * as fc from "fast-check";
import { isInRange, toLatin1 } from "@rhea/common";
import { ChangeKind } from "@rhea/proto";
import { isBefore, positionAt, sizeOf, type KeyChange } from "../format/changes.js";
import { ChangePage } from "./change-page.js";

const deletion = (step: number, key: string): KeyChange => ({
  step,
  key,
  kind: ChangeKind.CHANGE_DELETE,
  value: undefined,
  previous: undefined,
});
const queryOf = (start: string, end: string) => ({ start, end, history: 1, withPrevious: false, maxBytes: 1 << 20 });

describe("a page of changes", () => {
  const write = (step: number) => Array.from({ length: 10_000 }, (_, i) => deletion(step, String(10_000 + i)));

  it("does not look at all keys of large writes to find one of them", () => {
    const page = new ChangePage(queryOf("15000", "15000\0"), positionAt(1), positionAt(5));
    page.add([...write(2), ...write(4)]);
    assert.equal(page.finish(positionAt(5)).changes?.length, 2);
    assert.ok(page.seenBytes <= 6 * sizeOf(deletion(2, "15000")), `${page.seenBytes} bytes`);
  });

  it("wants no more when its range can have no more", () => {
    assert.equal(new ChangePage(queryOf("15000", "15000\0"), positionAt(1), positionAt(3)).add(write(2)), false);
  });

  it("holds exactly the changes of its range between its marks", async () => {
    const key = fc.constantFrom("a", "b", "c", "d", "e");
    const mark = fc.record({ step: fc.integer({ min: 1, max: 4 }), key });
    const log = fc.uniqueArray(mark, { selector: (one) => `${one.step}${one.key}`, size: "medium", maxLength: 20 });
    await fc.assert(
      fc.property(
        log,
        mark,
        mark,
        key,
        fc.option(key, { nil: "" }),
        fc.nat(20),
        (marks, from, until, start, end, cut) => {
          const all = marks.map((one) => deletion(one.step, one.key)).sort((a, b) => (isBefore(a, b) ? -1 : 1));
          const page = new ChangePage(queryOf(start, end), from, until);
          [all.slice(0, cut), all.slice(cut)].every((list) => page.add(list));
          const wanted = all.filter(
            (one) => isInRange(one.key, start, end) && !isBefore(one, from) && isBefore(one, until),
          );
          assert.deepEqual(
            page.finish(positionAt(5)).changes?.map((one) => `${one.step ?? 0}${toLatin1(one.key ?? Buffer.alloc(0))}`),
            wanted.map((one) => `${one.step}${one.key}`),
          );
        },
      ),
      { numRuns: 1_000 },
    );
  });
});
