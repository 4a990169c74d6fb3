/** Rhea's listeners in workers of `node:cluster`, as process managers such as PM2 start an application. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { prepareFolder } from "./harness/page.js";
import { killAll, run } from "./harness/process.js";

const PROGRAM = `
import cluster from "node:cluster";
import { once } from "node:events";
import { createServer } from "node:net";
const outcome = (starting) => starting.then(() => "listens", ({ code }) => code);
if (cluster.isPrimary) {
  const said = [];
  for (const _ of [1, 2]) said.push((await once(cluster.fork(), "message"))[0]);
  console.log(JSON.stringify(said));
  process.exit();
}
const { listenOn } = await import("@rhea/common/env-node");
const { embed } = await import("@rhea/embedded");
const { initRaftServer, startRaftServer } = await import("@rhea/raft/env-node");
const [address, plainAddress] = process.argv.slice(2);
const { id } = cluster.worker;
const kv = await embed({ storeEngineOptions: { rocksDBOptions: { dbPath: "db-" + id }, serverAddress: { port: 0 } } });
const stateMachine = { onApply() {} };
const raft = { dataDirectory: "raft-" + id, address, peers: address, groups: [{ groupId: 1, stateMachine }] };
await initRaftServer(raft);
process.send({
  node: kv.address,
  fixedPorts: [await outcome(startRaftServer(raft)), await outcome(listenOn(createServer(), plainAddress, "the test"))],
});`;

describe("workers of node:cluster", function () {
  this.timeout(120_000);
  afterEach(killAll);
  const at = folderPerTest();

  it("get their own ports, and are refused a port that another worker has", async () => {
    writeFileSync(at("main.mjs"), prepareFolder(at()) + PROGRAM);
    const { code, out, err } = await run(at("main.mjs"), await freeAddresses(2), { timeoutMs: 100_000 });
    assert.equal(code, 0, err);
    const [first, second] = JSON.parse(out) as { node: string; fixedPorts: string[] }[];
    assert.notEqual(first!.node, second!.node);
    assert.deepEqual(first!.fixedPorts, ["listens", "listens"]);
    assert.deepEqual(second!.fixedPorts, ["UNAVAILABLE", "UNAVAILABLE"]);
  });
});
