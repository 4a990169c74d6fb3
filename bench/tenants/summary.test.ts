import assert from "node:assert/strict";
import { compareWithGoal, type Figure } from "../report.js";
import { ratios, summarize } from "./summary.js";

const brief = (figures: Figure[]) =>
  figures.map((figure) => `${figure.name}: ${figure.measured} ${compareWithGoal(figure)}`);

describe("the summary of the tenants benchmark", () => {
  it("hides neither one round's election nor a cluster that never recovered", () => {
    const rounds = [
      { failures: 0, elections: 0, recoverySeconds: null },
      { failures: 0, elections: 1, recoverySeconds: null },
      { failures: 0, elections: 0, recoverySeconds: 1 },
    ];
    const expected = ["failures: 0 met", "elections: 1 missed", "recovery: Infinity missed"];
    assert.deepEqual(brief(summarize("overload", rounds)), expected);
  });

  it("compares the medians of the scenarios that have run", () => {
    const runs = new Map([
      ["rhea:1:burst", [{ burstPerSec: 1000 }]],
      ["rhea:5:burst", [100, 900, 800].map((burstPerSec) => ({ burstPerSec }))],
    ]);
    assert.deepEqual(
      ratios(runs).map(({ name, measured }) => [name, measured]),
      [["puts, rhea:5:burst / rhea:1:burst", 0.8]],
    );
  });
});
