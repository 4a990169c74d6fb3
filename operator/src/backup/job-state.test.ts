import assert from "node:assert/strict";
import * as fc from "fast-check";
import { describeFailure, parseResult } from "./job-state.js";

describe("the output of a job", () => {
  it("is a result only if it is complete", async () => {
    await fc.assert(
      fc.property(fc.string(), fc.nat(), fc.nat(), (id, seconds, cut) => {
        const result = { id, time: new Date(seconds * 1000).toISOString() };
        const text = JSON.stringify(result);
        assert.deepEqual(parseResult(text), result);
        assert.equal(parseResult(text.slice(0, cut % text.length)), undefined);
      }),
    );
  });

  it("explains an exit without an error", () => {
    assert.equal(describeFailure("", "exit code 137 (OOMKilled)"), "exit code 137 (OOMKilled)");
  });
});
