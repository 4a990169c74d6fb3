import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

describe("a private folder", () => {
  it("is gone after a process that exits without removing it @slow", () => {
    const program = `
      const { createPrivateTempDir } = await import(${JSON.stringify(new URL("temp-dir.ts", import.meta.url).href)});
      process.stdout.write(createPrivateTempDir("rhea-test-").directory, () => process.exit(0));`;
    const directory = execFileSync(process.execPath, ["--import=tsx", "--input-type=module", "-e", program]).toString();
    assert.match(directory, /rhea-test-/);
    assert.equal(existsSync(directory), false);
  });
});
