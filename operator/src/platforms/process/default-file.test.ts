import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { createSourceReader } from "./cluster-source.js";
import { defaultClusterFile, namedFileOf } from "./index.js";
import { layoutOf } from "./layout.js";
import { newState, writeState } from "./state-file.js";

describe("the default cluster file", () => {
  const at = folderPerTest();
  const storesIn = (file: string) => {
    const reading = createSourceReader({ file })(undefined);
    return reading.kind === "accepted" ? reading.cluster.spec.stores.replicas : reading;
  };

  it("is written once, and then keeps the user's edits", () => {
    const dataDir = at("data");
    const file = defaultClusterFile({ dataDir });
    assert.equal(storesIn(file), 3);
    writeFileSync(file, readFileSync(file, "utf8").replace("replicas: 3", "replicas: 5"));
    assert.equal(storesIn(defaultClusterFile({ dataDir })), 5);
    assert.equal(defaultClusterFile({ dataDir }, "example.yaml"), file);
  });

  it("does not scale down a cluster that exists", async () => {
    await writeState(
      layoutOf(at()),
      newState("big", { metadata: { name: "big" }, spec: { stores: { replicas: 7 } } }, 9),
    );
    assert.equal(storesIn(defaultClusterFile({ dataDir: at() })), 7);
  });

  it("is the one that was named last, if any", async () => {
    const state = newState("demo", { spec: { stores: { replicas: 3 } } }, 9);
    await writeState(layoutOf(at()), { ...state, namedFile: "/own.yaml" });
    assert.deepEqual([namedFileOf(at()), defaultClusterFile({ dataDir: at() })], ["/own.yaml", "/own.yaml"]);
  });

  it("is not written for --moved where there is no cluster", () => {
    assert.throws(() => defaultClusterFile({ dataDir: at("typo"), place: "moved" }), { code: "NOT_FOUND" });
    assert.equal(existsSync(at("typo")), false);
  });
});
