import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { asYaml } from "../../api/index.js";
import { adoptOrphanedDirectories } from "./orphaned-directories.js";
import { layoutOf, type Layout } from "./layout.js";
import { newState, type OperatorState } from "./state-file.js";

describe("stores and PD members that an older copy of the operator's state does not know", () => {
  const at = folderPerTest();
  let layout: Layout;
  let state: OperatorState;

  const put = (file: string, text = "") => {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  };

  beforeEach(() => {
    layout = layoutOf(at());
    const known = { name: "demo-store-0", ordinal: 0, port: 7410, statusPort: 7411, initialised: true };
    state = {
      ...newState("demo", { spec: { stores: { replicas: 3 } } }, 7),
      nextOrdinal: 1,
      stores: [{ ...known, drainedByOperator: false }],
    };
    put(join(layout.storeDir("demo-store-0"), "x"));
  });

  it("keep their ports on IPv6", () => {
    put(join(layout.storeDir("demo-store-3"), "x"));
    put(layout.configFile("demo-store-3"), asYaml({ address: "[::1]:7440", "etcd.address": "[::1]:2382" }));
    const found = adoptOrphanedDirectories(layout, state).state.stores.at(-1);
    assert.deepEqual([found?.port, found?.etcdPort], [7440, 2382]);
  });

  it("are taken in, and their names are not given out again", () => {
    put(join(layout.storeDir("demo-store-12"), "x"));
    put(join(layout.storeDir("demo-store-3"), "x"));
    put(join(layout.pdDir("demo-pd-1"), "x"));
    put(
      layout.configFile("demo-store-3"),
      "name: demo-store-3\naddress: 127.0.0.1:7440\nstatusAddress: 127.0.0.1:7441\netcd:\n  address: 127.0.0.1:2382\n",
    );
    const found = adoptOrphanedDirectories(layout, state);
    assert.deepEqual(found.names, ["demo-pd-1", "demo-store-3", "demo-store-12"]);
    const { stores, pds, nextOrdinal, nextPdOrdinal } = found.state;
    assert.deepEqual(
      stores.map(({ name, port, initialised }) => [name, port, initialised]),
      [
        ["demo-store-0", 7410, true],
        ["demo-store-3", 7440, true],
        ["demo-store-12", 0, true],
      ],
    );
    assert.deepEqual(
      stores.map(({ etcdPort }) => etcdPort),
      [undefined, 2382, 0],
    );
    assert.deepEqual([pds.length, nextOrdinal, nextPdOrdinal], [1, 13, 2]);
  });

  it("are not what a state that is whole, an empty directory or a foreign one look like", () => {
    mkdirSync(layout.storeDir("demo-store-1"));
    put(join(layout.storeDir("demo-store-1.bak"), "x"));
    put(join(layout.storeDir("other-store-2"), "x"));
    assert.equal(adoptOrphanedDirectories(layout, state).state, state);
  });
});
