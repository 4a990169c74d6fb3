import assert from "node:assert/strict";
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lockDirectory } from "./directory-lock.js";

/** A process that locks a directory, says `locked`, and lives until it is killed. */
async function holder(directory: string): Promise<ChildProcess> {
  const module = new URL("./directory-lock.ts", import.meta.url).href;
  const code = `import(${JSON.stringify(module)}).then(async ({ lockDirectory }) => {
    await lockDirectory(${JSON.stringify(directory)});
    console.log("locked");
    setInterval(() => {}, 1_000);
  });`;
  const args = ["--conditions=rhea-source", "--import=tsx", "--input-type=module", "--eval", code];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  await new Promise<void>((resolve, reject) => {
    child.stdout.once("data", () => resolve());
    child.once("exit", (status) => reject(new Error(`the holder ended with ${status}`)));
  });
  return child;
}

describe("directory lock", () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "rhea-lock-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));
  const at = (...names: string[]): string => join(root, ...names);

  it("works in a worker of node:cluster @slow", () => {
    const code = `import cluster from "node:cluster";
      import { lockDirectory } from ${JSON.stringify(new URL("./directory-lock.ts", import.meta.url).href)};
      if (cluster.isPrimary) cluster.fork().on("exit", process.exit);
      else await lockDirectory(${JSON.stringify(root)}).then(() => process.exit(0));`;
    writeFileSync(at("app.mjs"), code);
    const { status, stderr } = spawnSync(process.execPath, ["--conditions=rhea-source", "--import=tsx", at("app.mjs")]);
    assert.equal(status, 0, String(stderr));
  }).timeout(60_000);

  it("is held by one at a time, and free again after release @slow", async () => {
    const lock = await lockDirectory(at());
    await assert.rejects(lockDirectory(at()), { code: "LOCKED" });
    await lock.release();
    await lock.release();
    await (await lockDirectory(at())).release();
    assert.deepEqual(readdirSync(at()), []);
  });

  it("outlives no process: what a killed one leaves behind is taken over @slow", async () => {
    const child = await holder(at());
    await assert.rejects(lockDirectory(at()), { code: "LOCKED" });
    const gone = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGKILL");
    await gone;
    assert.equal(readdirSync(at()).length, 1);
    const lock = await lockDirectory(at());
    assert.equal(readdirSync(at()).length, 1);
    await lock.release();
  });

  it("is never given to two who ask at once @slow", async () => {
    for (let round = 0; round < 8; round++) {
      const outcomes = await Promise.allSettled([1, 2, 3].map(() => lockDirectory(at())));
      const locks = outcomes.flatMap((outcome) => (outcome.status === "fulfilled" ? [outcome.value] : []));
      assert.ok(locks.length <= 1, `round ${round}: ${locks.length} locks`);
      for (const lock of locks) await lock.release();
      if (locks.length === 0) await (await lockDirectory(at())).release();
    }
  });

  const actual = process.platform;
  afterEach(() => void Object.defineProperty(process, "platform", { value: actual }));
  for (const platform of new Set([actual, "darwin"])) {
    it(`takes directories whose path is longer than a socket's may be, on ${platform}`, async () => {
      Object.defineProperty(process, "platform", { value: platform });
      const deep = at("d".repeat(120));
      mkdirSync(deep);
      const lock = await lockDirectory(deep);
      await assert.rejects(lockDirectory(deep), { code: "LOCKED" });
      await lock.release();
      assert.deepEqual(readdirSync(deep), []);
    });
  }
});
