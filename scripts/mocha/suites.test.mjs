import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { COMMANDS, isAllLong, jobsOf } from "./suites.mjs";

const filesOf = (/** @type {string} */ suite) => jobsOf(suite).flatMap(({ files }) => files);
const firstGrepOf = (/** @type {string} */ suite) => jobsOf(suite, (file) => !isAllLong(file))[0]?.grep ?? "";
const git = (/** @type {string[]} */ ...args) =>
  String(spawnSync("git", args, { cwd: ROOT }).stdout)
    .trim()
    .split("\n");

describe("the test suites", () => {
  it("have every committed test file once (needs git) @slow", () => {
    const committed = git("ls-files", "-co", "--exclude-standard", "*.test.*");
    const allLong = filesOf("long").filter(isAllLong);
    assert.deepEqual([...["quick", "sim", "e2e"].flatMap(filesOf), ...allLong].sort(), committed.sort());
    // These suites load only files with their tag, so they would miss one in a shared suite.
    for (const [tag, suites] of Object.entries({ slow: ["slow", "sim", "e2e"], long: ["long"] })) {
      const loaded = suites.flatMap(filesOf);
      for (const file of git("grep", "-l", "--untracked", `@${tag}`, "--", "*.ts", "*.test.mjs", ":!*.kube.ts"))
        assert.ok(loaded.includes(file), file);
    }
  });

  it("select each title once @slow", () => {
    const greps = [...COMMANDS.keys()].map((suite) => ({ suite, grep: new RegExp(firstGrepOf(suite)) }));
    const suitesOf = (/** @type {string[]} */ ...tags) => {
      const title = `a title\nof two lines ${tags.map((tag) => `@${tag}`).join(" ")}`;
      return greps.filter(({ grep }) => grep.test(title)).map(({ suite }) => suite);
    };
    assert.deepEqual(suitesOf(), ["quick", "sim", "e2e"]);
    assert.deepEqual(suitesOf("slow"), ["slow", "sim", "e2e"]);
    assert.deepEqual(suitesOf("long"), ["long"]);
    assert.deepEqual(suitesOf("slow", "long"), ["long"]);
  });

  it("are all run by CI", () => {
    const script = readFileSync(join(ROOT, ".ci/run"), "utf8");
    for (const command of [...COMMANDS.values(), "npm run check"]) assert.ok(script.includes(command), command);
  });

  it("do not pass when a file has only tests of another suite @slow", () => {
    const args = ["scripts/test.mjs", "scripts/mocha/compile.test.mjs"];
    const { status, stderr } = spawnSync(process.execPath, args, { cwd: ROOT });
    assert.equal(status, 2);
    assert.match(String(stderr), /has no tests in these files/);
  });

  it("refuse a folder that they do not cover @slow", () => {
    for (const args of [["rafts"], ["--suite", "sim", "raft"]]) {
      const { status, stderr } = spawnSync(process.execPath, ["scripts/test.mjs", ...args], { cwd: ROOT });
      assert.equal(status, 2);
      assert.match(String(stderr), /has no tests in "rafts?"/);
    }
  });
});
