import assert from "node:assert/strict";
import { changeLines, changeRecord } from "./change-lines.js";

const key = Buffer.from("a/b");
const change = (before: string, after: string) => ({ key, before: Buffer.from(before), after: Buffer.from(after) });

describe("the preview of a change", () => {
  it("has one line for each short value", () => {
    assert.deepEqual(changeLines({ ...change("1", "2"), note: "expires" }), ["- a/b: 1", "+ a/b: 2 (expires)"]);
  });

  it("shows the changed line near the end of a long value, and no control character", () => {
    const start = "line\n".repeat(1_000);
    assert.deepEqual(changeLines(change(`${start}on`, `${start}off\r`)), [
      ...["~ a/b", "    @ line 998", "     line", "     line", "     line"],
      ...["    -on", "    +off\\x0d"],
    ]);
  });

  it("shows nothing of a hidden value", () => {
    const hidden = { key, before: "hidden", after: undefined } as const;
    assert.deepEqual(
      [changeLines(hidden), changeRecord(hidden)],
      [["- a/b (value hidden)"], { key: "a/b", hidden: true }],
    );
  });
});
