import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { describeProcess, findProcess, startTokenOf } from "./process-identity.js";

const hasPs = spawnSync("ps").error === undefined;

describe("a process with spaces in its paths", () => {
  const at = folderPerTest();
  const actual = process.platform;
  afterEach(() => void Object.defineProperty(process, "platform", { value: actual }));

  for (const platform of new Set([actual, "darwin"])) {
    (platform === "linux" || hasPs ? it : it.skip)(`is found on ${platform} (needs /proc or ps)`, async () => {
      const folder = at("My  Projects --config Ada's");
      const [program, file] = [join(folder, "rhea-store.js"), join(folder, "a.yaml")];
      mkdirSync(folder);
      for (const path of [file, at("My")]) writeFileSync(path, "");
      writeFileSync(program, "console.log(1); setInterval(() => {}, 1000)");
      const child = spawn(process.execPath, [program, "--config", file]);
      try {
        await once(child.stdout, "data");
        Object.defineProperty(process, "platform", { value: platform });
        assert.equal(findProcess(program, file)?.pid, child.pid);
        assert.equal(findProcess(program, at("My")), undefined);
        assert.equal(describeProcess(child.pid ?? 0)?.parentPid, process.pid);
      } finally {
        child.kill("SIGKILL");
      }
    });
  }

  (hasPs ? it : it.skip)("has the same start time in every time zone (needs ps)", () => {
    Object.defineProperty(process, "platform", { value: "darwin" });
    const { env } = process;
    const tokens = ["CET-1", "EST5"].map((TZ) => {
      process.env = { ...env, TZ };
      return startTokenOf(process.pid);
    });
    process.env = env;
    assert.match(tokens[0] ?? "", /\d\d:\d\d:\d\d/);
    assert.equal(tokens[0], tokens[1]);
  });
});
