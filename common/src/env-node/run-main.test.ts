import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

const MAIN = JSON.stringify(new URL("./run-main.ts", import.meta.url).href);

/** Runs a main with this body in a process of its own. */
function run(body: string, ...args: string[]): { readonly status: number | null; readonly stderr: string } {
  const script = `import { writeFileSync } from "node:fs"; import { runMain } from ${MAIN}; runMain("it", async () => { ${body} });`;
  const { status, stderr } = spawnSync(
    process.execPath,
    ["--import=tsx", "--input-type=module", "-e", script, ...args],
    {
      env: { ...process.env, NODE_OPTIONS: "" },
      encoding: "utf8",
    },
  );
  return { status, stderr };
}

describe("the frame of a process", function () {
  this.timeout(30_000);

  (existsSync("/dev/full") ? it : it.skip)("ends with DISK_FULL where its disk is (needs /dev/full) @slow", () => {
    const { status, stderr } = run('writeFileSync("/dev/full", "x");');
    assert.match(stderr, /^it: DISK_FULL: .*no space left/);
    assert.equal(status, 5);
  });

  it("ends with INTERNAL at any other error that nobody has foreseen @slow", () => {
    const { status, stderr } = run('throw new Error("two and two are five");');
    assert.match(stderr, /^it: INTERNAL: two and two are five/);
    assert.equal(status, 70);
  });

  it("prints its version only if it is asked for nothing else @slow", () => {
    assert.equal(run("throw 1;", "program", "--version").status, 0);
    const { status, stderr } = run("", "program", "stop", "--version");
    assert.match(stderr, /^it: INVALID_ARGUMENT: --version takes no other arguments/);
    assert.equal(status, 2);
  });

  for (const [afterMs, code] of [
    [0, 0],
    [1_000, 130],
  ]) {
    it(`ends with ${code} at a second signal after ${afterMs} ms @slow`, () => {
      const signalAt = (nowMs: string) => `performance.now = () => ${nowMs}; process.emit("SIGINT", "SIGINT");`;
      assert.equal(run(signalAt("5") + signalAt(`5 + ${afterMs}`)).status, code);
    });
  }
});
