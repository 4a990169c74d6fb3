import { deepEqual, equal, rejects, throws } from "node:assert/strict";
import { runInNewContext } from "node:vm";
import { readWholeFile } from "@rhea/common";
import { TestDisk } from "@rhea/testkit";
import { EMPTY_CONF_STATE } from "./core/index.js";
import { TestCluster } from "./node/testing/test-store.js";
import { snapshotWriter } from "./snapshot/snapshot-files.js";

describe("the application's buffers", () => {
  async function start() {
    const cluster = new TestCluster();
    await cluster.start(3);
    const leader = await cluster.elected();
    const textsOfAll = async () => {
      await cluster.time.advance(1_000);
      return cluster.stores.map((store) => store.texts().join());
    };
    return { cluster, leader, node: leader.node(), textsOfAll };
  }

  it("must be bytes, of any realm, and not empty", async () => {
    const { node, textsOfAll } = await start();
    for (const data of ["text", { add: 5 }, [1], new ArrayBuffer(1), new Uint16Array(1), undefined, Buffer.alloc(0)])
      throws(() => node.apply({ data: data as Uint8Array }), { code: "INVALID_ARGUMENT" });
    node.apply({ data: runInNewContext("new Uint8Array([97])") as Uint8Array });
    deepEqual(await textsOfAll(), ["a", "a", "a"]);
  });

  it("can be reused after apply, as can the task", async () => {
    const { node, textsOfAll } = await start();
    const task = { data: Buffer.from("a") };
    node.apply(task);
    task.data.write("b");
    node.apply(task);
    task.data = Buffer.from("c");
    deepEqual(await textsOfAll(), ["a,b", "a,b", "a,b"]);
  });

  it("can be changed in onApply and after reading the log, without changing the log", async () => {
    const { cluster, leader, node, textsOfAll } = await start();
    leader.machine().beforeApply = (entries) => {
      for (const { data } of entries) new Uint8Array(data.buffer).fill(120);
    };
    node.apply({ data: Buffer.from("a") });
    await cluster.time.advance(50);
    node.readCommittedUserLog(node.applied).data.fill(0);
    equal(String(node.readCommittedUserLog(node.applied).data), "a");
    deepEqual((await textsOfAll()).sort(), ["a", "a", "x"]);
  });

  it("are written to a snapshot as they were at the call", async () => {
    const disk = new TestDisk();
    const writer = snapshotWriter(disk, "saved", { index: 1, term: 1, confState: EMPTY_CONF_STATE, peers: [] });
    const state = Buffer.from("a");
    const writing = writer.write("state", state);
    state.write("b");
    await writing;
    equal(String(await readWholeFile(disk, "saved/state")), "a");
    await rejects(writer.write("text", "a" as never), { code: "INVALID_ARGUMENT" });
  });
});
