import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { folderPerTest } from "@rhea/testkit";
import { parsePatch } from "diff";
import { HOST, PATCH, compileBinding, findCompiler, flagsOf, writeSources } from "./compile.mjs";

const WARNINGS = ["-Wall", "-Wextra", "-Wpedantic", "-Wshadow", "-Wconversion", "-Wold-style-cast"];

describe("compiling LevelDB's binding", () => {
  const inFolder = folderPerTest();

  it("names the compiler that is missing, for this architecture and the other", async () => {
    const env = { PATH: inFolder() };
    await assert.rejects(compileBinding(HOST, env), /needs the C\+\+ compiler c\+\+, .*Debian: g\+\+\), .* in CXX$/);
    const [arch, message] =
      HOST.arch === "x64"
        ? ["arm64", /compiler aarch64-linux-gnu-g\+\+, .*Debian: g\+\+-aarch64-linux-gnu\)/]
        : ["x64", /compiler x86_64-linux-gnu-g\+\+, .*Debian: g\+\+-x86-64-linux-gnu\)/];
    await assert.rejects(compileBinding({ platform: "linux", arch }, env), message);
  });

  it("gives no warning for a line of the patch (needs a C++ compiler) @slow", function () {
    this.timeout(120_000);
    /** @type {string[]} */
    let command = [];
    try {
      ({ command } = findCompiler(HOST));
    } catch {
      this.skip();
    }
    writeSources(inFolder());
    const [program = "", ...first] = command;
    for (const { newFileName, hunks } of parsePatch(PATCH)) {
      const source = String(newFileName).slice("b/".length);
      if (!source.endsWith(".cc")) continue;
      const added = hunks.flatMap(({ newStart, lines }) =>
        lines
          .filter((line) => !line.startsWith("-"))
          .flatMap((line, at) => (line.startsWith("+") ? [`${source}:${newStart + at}:`] : [])),
      );
      const args = [...first, ...flagsOf(source, HOST), ...WARNINGS, "-fsyntax-only", source];
      const { status, stderr } = spawnSync(program, args, { cwd: inFolder(), encoding: "utf8", maxBuffer: 64 << 20 });
      assert.equal(status, 0, stderr);
      const warnings = stderr.split("\n").filter((line) => line.includes(" warning: "));
      assert.deepEqual(
        warnings.filter((line) => added.some((place) => line.startsWith(place))),
        [],
      );
    }
  });
});
