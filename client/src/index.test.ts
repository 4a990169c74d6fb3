import assert from "node:assert/strict";
import * as api from "./index.js";

describe("the client's errors", () => {
  it("have the names of their classes, by which instanceof knows them from another copy of the package", () => {
    const cause = new api.RheaError("INTERNAL", "");
    const errors = [
      new api.CompactedError(""),
      new api.InvalidLockAcquirerError(""),
      new api.PartialWriteError("putAll", 1, [], cause),
      cause,
    ];
    const classes = Object.keys(api).filter((name) => name.endsWith("Error"));
    assert.deepEqual(errors.map(({ name }) => name).sort(), classes.sort());
  });
});
