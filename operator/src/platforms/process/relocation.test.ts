import assert from "node:assert/strict";
import { cpSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { nodeRng } from "@rhea/common/env-node";
import { folderPerTest } from "@rhea/testkit";
import { layoutOf } from "./layout.js";
import { resolveRelocation, type Relocation } from "./relocation.js";
import { newState, readState, writeState, type OperatorState } from "./state-file.js";

describe("the path of a data directory", () => {
  const at = folderPerTest();
  beforeEach(async () => {
    await keep("a", newState("demo", { spec: { stores: { replicas: 3 } } }, 7));
    await keep("a", settle("a"));
  });
  const keep = (name: string, state: OperatorState) => writeState(layoutOf(at(name)), state);
  const settle = (name: string, answer?: Relocation): OperatorState => {
    const layout = layoutOf(at(name));
    return resolveRelocation(layout, readState(layout) ?? assert.fail("no state"), answer, nodeRng);
  };
  const refusedWith = (pattern: RegExp) => ({ code: "OPERATION_REFUSED", message: pattern });

  it("is the same under another name, and after a backup was put back", () => {
    symlinkSync(at("a"), at("link"));
    assert.equal(settle("link").clusterId, 7);
    cpSync(at("a"), at("backup"), { recursive: true });
    rmSync(at("a"), { recursive: true });
    renameSync(at("backup"), at("a"));
    assert.equal(settle("a").clusterId, 7);
  });

  it("has changed after a move: it goes on when it is told so", async () => {
    renameSync(at("a"), at("b"));
    assert.throws(
      () => settle("b"),
      refusedWith(/\/b was .*\/a when .*--moved resumes it.*--copied turns it into a separate cluster/),
    );
    const moved = settle("b", "moved");
    assert.equal(moved.clusterId, 7);
    await keep("b", moved);
    assert.deepEqual(settle("b"), moved);
  });

  it("has changed for a copy, which is never taken for the original: it becomes a cluster of its own", async () => {
    cpSync(at("a"), at("b"), { recursive: true });
    for (const answer of [undefined, "moved"] as const)
      assert.throws(
        () => settle("b", answer),
        refusedWith(/still there, so this is a copy: npm start -- --data-dir \S+\/b --copied/),
      );
    const copied = settle("b", "copied");
    assert.notEqual(copied.clusterId, 7);
    assert.deepEqual(copied.copyOf, [7]);
    await keep("b", copied);
    assert.deepEqual(settle("b", "copied"), copied, "said again it changes nothing");
    cpSync(at("b"), at("c"), { recursive: true });
    assert.deepEqual(settle("c", "copied").copyOf, [7, copied.clusterId]);
    assert.equal(settle("a").clusterId, 7);
  });

  it("is read off the settings of its processes where an earlier version did not note it", async () => {
    const pd = { name: "demo-pd-0", ordinal: 0, port: 1, statusPort: 2, initialised: true };
    const { place: _, ...old } = { ...settle("a"), clusterId: 1, pds: [pd] };
    await keep("a", old);
    const config = layoutOf(at("a")).configFile(pd.name);
    mkdirSync(dirname(config), { recursive: true });
    writeFileSync(config, `dataDir: ${layoutOf(at("a")).pdDir(pd.name)}\n`);
    assert.equal(settle("a").clusterId, 1);
    assert.ok(settle("a", "copied").clusterId > 1, "the id that all clusters had can be given up");
    cpSync(at("a"), at("b"), { recursive: true });
    assert.throws(() => settle("b"), refusedWith(/this is a copy/));
  });
});
