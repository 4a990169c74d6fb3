import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cpuWaitMs } from "./cpu-wait.js";

describe("the time spent waiting for a core", () => {
  it("is schedstat's second field, or 0 where that is missing", () => {
    const folder = mkdtempSync(join(tmpdir(), "rhea-schedstat-"));
    const path = join(folder, "schedstat");
    try {
      assert.equal(cpuWaitMs(path), 0);
      writeFileSync(path, "");
      assert.equal(cpuWaitMs(path), 0);
      writeFileSync(path, "9000000 2500000 17\n");
      assert.equal(cpuWaitMs(path), 2.5);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
