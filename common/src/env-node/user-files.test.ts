import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { loadConfig } from "../config.js";
import { expandHome } from "./user-files.js";

describe("expandHome", () => {
  let cwd: string;
  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), "rhea-home-"));
  });
  afterEach(() => rmSync(cwd, { recursive: true }));

  it("expands only a leading ~ that stands alone", () => {
    assert.equal(expandHome("~", cwd), homedir());
    assert.equal(expandHome("~/data", cwd), join(homedir(), "data"));
    for (const path of ["~ada/data", "./~/data", "data~"]) assert.equal(expandHome(path, cwd), path);
  });

  it("keeps a path at which an earlier release has stored data", () => {
    mkdirSync(join(cwd, "~/data"), { recursive: true });
    assert.equal(expandHome("~/data", cwd), "~/data");
  });

  it("applies to the paths of a configuration, and to no other strings", () => {
    const schema = {
      dir: { type: "string", isPath: true, doc: "" },
      modules: { type: "strings", isPath: true, doc: "" },
      key: { type: "string", doc: "" },
    } as const;
    const config = loadConfig(schema, {
      argv: ["--dir=~/a", "--key=~/a"],
      env: { RHEA_MODULES: "b,~/a" },
      expandPath: expandHome,
    });
    const expanded = join(homedir(), "a");
    assert.deepEqual(config, { dir: expanded, modules: ["b", expanded], key: "~/a" });
  });
});
