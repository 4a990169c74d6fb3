import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { runCommand } from "../run-command.mjs";

describe("the reporter", function () {
  this.timeout(60_000);
  const inFolder = folderPerTest();

  it("tells what failed, why, and the seed that replays it @slow", async () => {
    const spec = inFolder("sample.test.mjs");
    const totals = inFolder("totals.json");
    writeFileSync(
      spec,
      `describe("a sample", () => { it("holds", () => {}); it("breaks", () => { throw new Error("on\\npurpose"); }); });`,
    );
    const { ok, output } = await runCommand(["mocha", spec], { env: { RHEA_TEST_TOTALS: totals, SEED: "77" } });
    assert.equal(ok, false);
    assert.match(output, /1 passed, 1 failed\n$/);
    const failures = [{ title: "a sample breaks", why: "on purpose" }];
    const expected = { passed: 1, failed: 1, skipped: 0, failures, seed: "77" };
    assert.deepEqual(JSON.parse(readFileSync(totals, "utf8")), expected);
  });

  it("ends a process in which a failed test has left a server open @slow", async () => {
    const spec = inFolder("leaks.test.mjs");
    const listen = `process.getBuiltinModule("net").createServer().listen(0, "127.0.0.1")`;
    writeFileSync(spec, `it("leaks", () => { ${listen}; throw new Error("on purpose"); });`);
    const { ok, output } = await runCommand(["mocha", spec], { env: { RHEA_TEST_TOTALS: "" } });
    assert.equal(ok, false);
    assert.match(output, /0 passed, 1 failed\n$/);
  });

  it("counts a skipped test as failed where tools are required @slow", async () => {
    const spec = inFolder("skips.test.mjs");
    writeFileSync(spec, `it("needs a tool", function () { this.skip(); });`);
    const run = (/** @type {string} */ isRequired) =>
      runCommand(["mocha", spec], { env: { RHEA_TEST_TOTALS: "", RHEA_REQUIRE_TOOLS: isRequired } });
    assert.match((await run("")).output, /0 passed, 0 failed, 1 skipped\n$/);
    assert.match((await run("true")).output, /needs a tool[^]*0 passed, 1 failed\n$/);
  });

  it("tells which test was running when the process died @slow", async () => {
    const spec = inFolder("dies.test.mjs");
    const totals = inFolder("died.json");
    writeFileSync(
      spec,
      `describe("a sample", () => { it("dies", () => { process.kill(process.pid, "SIGKILL"); }); });`,
    );
    await runCommand(["mocha", spec], { env: { RHEA_TEST_TOTALS: totals, SEED: "77" } });
    assert.equal(JSON.parse(readFileSync(totals, "utf8")).running, "a sample dies");
  });
});
