import assert from "node:assert/strict";
import { runInNewContext } from "node:vm";
import { RheaError } from "./errors.js";
import { isError, isProgramError, isRangeError } from "./thrown.js";
import { fileAdvice, writeError } from "./write-error.js";

describe("an error of another realm", () => {
  const foreign = (type: string, code = ""): unknown =>
    runInNewContext(`Object.assign(new ${type}("it failed"), { code: "${code}" })`);

  it("keeps its message, class and code", () => {
    assert.equal(RheaError.from(foreign("Error")).message, "it failed");
    assert.equal(writeError("log", foreign("Error", "ENOSPC")).code, "DISK_FULL");
    assert.deepEqual([foreign("RangeError"), foreign("Error")].map(isRangeError), [true, false]);
    assert.deepEqual([foreign("TypeError"), foreign("Error", "EIO")].map(isProgramError), [true, false]);
    assert.deepEqual([{ message: "" }, undefined, "text"].map(isError), [false, false, false]);
  });

  it("blames the disk only if nothing else is at fault", () => {
    assert.match(fileAdvice(foreign("Error", "EMFILE")), /ulimit/);
    assert.match(fileAdvice(foreign("Error", "EACCES")), /access to the directory/);
    assert.equal(fileAdvice(foreign("Error", "EIO")), "check the disk");
  });
});
