import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { requireNode } from "@rhea/common/env-node";
import { PINNED_VERSION } from "../images/pinned-node.mjs";
import { OLDEST_NODE, nodeRefusal } from "./node-version.mjs";
import { ROOT } from "./setup.mjs";
import { workspaces } from "./setup/workspaces.mjs";

describe("the oldest Node", () => {
  it("divides the versions by number", () => {
    const isRefused = (/** @type {string} */ version) => nodeRefusal(version) !== undefined;
    assert.deepEqual(["8.17.0", "24.16.0", "26.9.1"].map(isRefused), [true, true, true]);
    assert.deepEqual(["26.10.0", "26.100.0", "27.0.0"].map(isRefused), [false, false, false]);
  });

  it("is the same for the libraries", () => {
    requireNode(`${OLDEST_NODE}.0`);
    for (const version of ["24.16.0", "26.9.1"])
      assert.throws(() => requireNode(version), { code: "VERSION_UNSUPPORTED", message: nodeRefusal(version) });
  });

  it("is the image's, and every package's `engines` names it", () => {
    assert.ok(PINNED_VERSION.startsWith(`${OLDEST_NODE}.`), PINNED_VERSION);
    for (const folder of [".", ...workspaces(ROOT)]) {
      const { engines } = JSON.parse(readFileSync(`${ROOT}/${folder}/package.json`, "utf8"));
      assert.deepEqual([folder, engines], [folder, { node: `>=${OLDEST_NODE}` }]);
    }
  });

  for (const script of ["scripts/setup.mjs", "cli/bin/rheactl.mjs", "store/bin/rhea-store.mjs"]) {
    it(`is named in one sentence by ${script} on an older one`, () => {
      const older = 'data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.16.0" })';
      const { status, stderr } = spawnSync(process.execPath, ["--import", older, script], {
        cwd: ROOT,
        encoding: "utf8",
      });
      assert.deepEqual([status, stderr], [1, `Rhea needs Node.js ${OLDEST_NODE} or later, and this is 24.16.0.\n`]);
    });
  }
});
