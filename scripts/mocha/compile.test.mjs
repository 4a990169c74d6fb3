import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { runCommand } from "../run-command.mjs";
import { ROOT } from "../setup.mjs";
import { compileTests, withSourcePositions } from "./compile.mjs";

describe("a compiled test", () => {
  let folder = "";
  before(() => {
    mkdirSync(join(ROOT, ".cache"), { recursive: true });
    folder = mkdtempSync(join(ROOT, ".cache", "compile-"));
  });
  after(() => rmSync(folder, { recursive: true }));

  it("has the URL of its source, and fails at the source's line @slow", async () => {
    const file = join(folder, "sample.ts");
    writeFileSync(file, 'type Erased = 1;\n\nit("fails", () => {\n  throw new Error(import.meta.url);\n});\n');
    const [compiled = ""] = await compileTests([[relative(ROOT, file)]], join(folder, "out"));
    const command = ["mocha", "--config", "scripts/mocha/options.cjs", compiled];
    const { output } = await runCommand(command, { env: { RHEA_TEST_TOTALS: "" } });
    assert.match(
      withSourcePositions(output),
      /Error: file:\S+\/sample\.ts\n.*\(\.cache\/compile-\w+\/sample\.ts:4:9\)/,
    );
  });
});
