import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { COMMANDS, FOLDERS, jobsOf } from "./suites.mjs";

const filesOf = (/** @type {string} */ suite) => jobsOf(suite, FOLDERS).flatMap(({ files }) => files);

describe("the test suites", () => {
  it("have every committed test file once (needs git) @slow", () => {
    const { stdout } = spawnSync("git", ["ls-files", "-co", "--exclude-standard", "*.test.*"], { cwd: ROOT });
    assert.deepEqual(["quick", "sim", "e2e"].flatMap(filesOf).sort(), String(stdout).trim().split("\n").sort());
    // The slow suite loads only files with the tag, so it would miss one in a shared suite.
    const tagged = spawnSync("git", ["grep", "-l", "--untracked", "@slow", "--", "*.ts", "*.test.mjs"], { cwd: ROOT });
    const longer = ["slow", "sim", "e2e"].flatMap(filesOf);
    for (const file of String(tagged.stdout).trim().split("\n")) assert.ok(longer.includes(file), file);
  });

  it("are all run by CI", () => {
    const script = readFileSync(join(ROOT, ".ci/run"), "utf8");
    for (const command of [...COMMANDS.values(), "npm run check"]) assert.ok(script.includes(command), command);
  });

  it("refuse a folder that they do not cover", () => {
    for (const args of [["rafts"], ["--suite", "sim", "raft"]]) {
      const { status, stderr } = spawnSync(process.execPath, ["scripts/test.mjs", ...args], { cwd: ROOT });
      assert.equal(status, 2);
      assert.match(String(stderr), /has no tests in "rafts?"/);
    }
  });
});
