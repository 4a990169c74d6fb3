import assert from "node:assert/strict";
import { checkLinearizable } from "../linearizable.js";
import { createHistory } from "../record.js";
import { rowModel, type RowOp, type RowResult } from "./row.js";

const key = "r";
const write = (values: Record<string, string>): RowOp => ({ kind: "write", key, values });
const swap = (expected: Record<string, string>, values: Record<string, string>): RowOp => ({
  kind: "swap",
  key,
  expected,
  values,
});
const read: RowOp = { kind: "read", key };

/** Checks calls that ran one after the other. */
function judge(...calls: readonly (readonly [RowOp, RowResult])[]) {
  const history = createHistory<RowOp, RowResult>({ monotonicMs: () => 0, wallMs: () => 0 });
  for (const [op, result] of calls) history.complete(history.invoke("serial", op), result);
  return checkLinearizable(history, rowModel);
}

describe("history: rows", () => {
  it("accepts writes, swaps and reads with their sequential answers", () => {
    const verdict = judge(
      [read, {}],
      [write({ a: "1", b: "1" }), null],
      [swap({ a: "0" }, { a: "2" }), false],
      [swap({ a: "1", b: "1" }, { b: "2" }), true],
      [read, { b: "2", a: "1" }],
    );
    assert.deepEqual(verdict, { ok: true });
  });

  it("refuses a write of which a reader sees one half", () => {
    const verdict = judge(
      [write({ a: "1", b: "1" }), null],
      [write({ a: "2", b: "2" }), null],
      [read, { a: "2", b: "1" }],
    );
    assert.ok(!verdict.ok && verdict.kind === "violation");
    assert.match(verdict.witness, /would answer \{a: 2, b: 2\}/);
  });

  it("refuses a swap that was applied and answered false", () => {
    const verdict = judge([write({ a: "1" }), null], [swap({ a: "1" }, { a: "2" }), false]);
    assert.ok(!verdict.ok);
  });
});
