import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { INSTALLED_COMMANDS, startCommand } from "./command-names.js";

describe("a printed command", () => {
  it("reaches the program through a shell with its arguments unchanged", () => {
    const args = ["--data-dir", "/My  Projects/a", "Ada's", '"$HOME"', "`echo`", "a;b", "*", "~", "é\\", "a\nb", ""];
    const line = startCommand({ ...INSTALLED_COMMANDS, startWithOptions: "printf '%s|'" }, ...args);
    assert.equal(execFileSync("sh", ["-c", line], { encoding: "utf8" }), `${args.join("|")}|`);
  });
});
