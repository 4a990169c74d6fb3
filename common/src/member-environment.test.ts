import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { MEMBER_ENVIRONMENT, memberEnvironmentOn } from "./member-environment.js";

describe("a member's environment", () => {
  for (const [file, names] of [
    ["images/config.mjs", ["GLIBC_TUNABLES", "UV_THREADPOOL_SIZE"]],
    ["scripts/launch.mjs", ["GLIBC_TUNABLES"]],
  ] as const) {
    it(`is the same in ${file}, which cannot import it`, () => {
      const text = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
      for (const name of names)
        assert.deepEqual(text.match(new RegExp(`(?<=${name}(?:=|: "))[^\\s"]+`, "g")), [MEMBER_ENVIRONMENT[name]]);
    });
  }

  it("leaves a core to the event loop, and never has more helpers than Node's own four", () => {
    const helpersOn = (cores: number) => /--v8-pool-size=(\d+)/.exec(memberEnvironmentOn(cores).NODE_OPTIONS)?.[1];
    assert.deepEqual([1, 2, 4, 64].map(helpersOn), ["1", "1", "3", "4"]);
  });

  it("has the options of Node that scripts/launch.mjs passes", () => {
    const text = readFileSync(new URL("../../scripts/launch.mjs", import.meta.url), "utf8");
    assert.ok(text.includes(`"${MEMBER_ENVIRONMENT.NODE_OPTIONS}"`));
  });
});
