import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { MEMBER_ENVIRONMENT } from "./member-environment.js";

describe("a member's environment", () => {
  for (const [file, names] of [
    ["images/Dockerfile", ["GLIBC_TUNABLES", "UV_THREADPOOL_SIZE"]],
    ["images/build.mjs", ["GLIBC_TUNABLES", "UV_THREADPOOL_SIZE"]],
    ["scripts/launch.mjs", ["GLIBC_TUNABLES", "NODE_OPTIONS"]],
  ] as const) {
    it(`is the same in ${file}, which cannot import it`, () => {
      const text = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
      for (const name of names)
        assert.deepEqual(text.match(new RegExp(`(?<=${name}(?:=|: "))[^\\s"]+`, "g")), [MEMBER_ENVIRONMENT[name]]);
    });
  }
});
