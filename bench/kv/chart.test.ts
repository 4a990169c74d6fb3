import assert from "node:assert/strict";
import { renderChart } from "./chart.js";

const machine = { cpu: "Z80", cores: 2, memoryGiB: 8, node: "v20", syncUs: 160 };
function chartOf(peer: string, ...rates: number[]): string {
  const rows = rates.map((opsPerSec, i) => ({ peer, op: "put", outstanding: i + 1, opsPerSec, rounds: 1, errors: 0 }));
  return renderChart({ machine, rows });
}

describe("benchmark chart", () => {
  it("draws each tenfold rate one equal step higher", () => {
    assert.match(chartOf("a", 100, 1_000, 10_000), /points="\d+,222 \d+,127 \d+,32"/);
  });

  it("has a scale for a single rate, and leaves out a rate of zero", () => {
    assert.match(chartOf("a", 1_000, 0), /points="\d+,222"/);
  });

  it("escapes names and has the machine as its caption", () => {
    assert.match(chartOf("a<b", 5), />a&#60;b<.*>Z80, 2 cores/s);
  });
});
