import assert from "node:assert/strict";
import { runPart } from "./campaign-process.js";

describe("campaign programs", () => {
  for (const kind of ["raft", "store", "cluster"] as const) {
    it(`refuse a kind of ${kind} world that there is not @slow`, async function () {
      this.timeout(120_000);
      const part = { from: 1, count: 0, step: 1, profile: "chaso" };
      const run = runPart(kind, part, new AbortController().signal, () => undefined);
      await assert.rejects(run, /chaso is unknown: expected one of \w+, /);
    });
  }
});
