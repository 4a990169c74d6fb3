import assert from "node:assert/strict";
import { renderChart } from "./chart.js";

const machine = { cpu: "Z80", cores: 2, memoryGiB: 8, node: "v20", syncUs: 160 };
const rowOf = (peer: string, op: string, opsPerSec: number) => ({
  peer,
  op,
  opsPerSec,
  outstanding: 1,
  rounds: 1,
  errors: 0,
});
const widthsOf = (...rows: ReturnType<typeof rowOf>[]) =>
  [...renderChart({ machine, rows }).matchAll(/<rect [^>]*width="(\w+)"/g)].map(([, width]) => Number(width));

describe("benchmark chart", () => {
  it("draws bars in proportion to the highest rate of their load", () => {
    assert.deepEqual(widthsOf(rowOf("a", "put", 10), rowOf("b", "put", 50), rowOf("a", "get", 9_000)), [90, 450, 450]);
  });

  it("has a scale for a rate of zero", () => {
    assert.deepEqual(widthsOf(rowOf("a", "put", 0)), [0]);
  });

  it("escapes names and has the machine as its caption", () => {
    assert.match(renderChart({ machine, rows: [rowOf("a<b", "put", 5)] }), />a&#60;b<.*>Z80, 2 cores/s);
  });
});
