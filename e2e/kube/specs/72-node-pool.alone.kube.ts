/** A cluster on node-local volumes changes its nodes under load: by drains alone, and back by a nodeSelector. */
import assert from "node:assert/strict";
import {
  addNodes,
  checksum,
  hasNodeControl,
  needsNodes,
  note,
  removeAddedNodes,
  startLoad,
  timed,
  useLane,
} from "../harness/index.js";

const DATA = { start: "data/", end: "data0" };
const MOVE_MS = 240_000;

describe("a change of node pool", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  let oldNodes: readonly string[] = [];
  let newNodes: readonly string[] = [];

  function apply(more: object = {}) {
    const members = { replicas: 3, storage: { size: "1Gi", className: "local" }, ...more };
    return demo.apply({ pd: members, stores: members, failover: { deadAfterSeconds: 10 } });
  }

  async function movesTo(nodes: readonly string[], how: string, change: () => Promise<unknown>): Promise<void> {
    const client = await demo.connect();
    const before = await checksum(client, DATA);
    const load = await startLoad(client, { writers: 2, pauseMs: 100 });
    const { seconds } = await timed(async () => {
      await change();
      await demo.until(
        "all stores have moved",
        ({ status }) => status?.stores?.every(({ node = "" }) => nodes.includes(node)) === true,
        MOVE_MS,
      );
      await demo.untilReady(MOVE_MS);
    });
    const seen = await load.stop();
    note(how, `${seconds} s, ${seen.ok} operations, longest pause ${seen.maxPauseMs} ms`);
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
    assert.deepEqual(await checksum(client, DATA), before);
    for (const { metadata, spec } of await demo.pods()) assert.ok(nodes.includes(spec.nodeName ?? ""), metadata.name);
    assert.equal(new Set((await demo.pods("store")).map(({ spec }) => spec.nodeName)).size, 3);
  }

  before(async function () {
    needsNodes(this);
    oldNodes = (await lane.list("Node")).map(({ metadata }) => metadata.name);
    await apply();
    await demo.untilReady(120_000);
    const client = await demo.connect();
    await client.putAll(Array.from({ length: 500 }, (_, at) => ({ key: `data/${at}`, value: `${at}` })));
    newNodes = await addNodes(3);
  });

  // This runs after the lane's hook, so the added nodes have no pods left.
  after(async () => {
    if (!hasNodeControl || oldNodes.length === 0) return;
    await lane.kubectl(["uncordon", ...oldNodes]);
    await lane.kubectl(["label", "nodes", ...oldNodes, "pool-"]);
    await removeAddedNodes();
  });

  it("needs only kubectl drain", () =>
    movesTo(newNodes, "by drains", async () => {
      await lane.kubectl(["cordon", ...oldNodes]);
      const flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--pod-selector=rheakv.io/cluster=demo"];
      for (const node of oldNodes) await lane.kubectl(["drain", node, ...flags], { timeoutMs: MOVE_MS });
    }));

  it("follows a nodeSelector without restarting a member", async () => {
    await lane.kubectl(["uncordon", ...oldNodes]);
    await lane.kubectl(["label", "--overwrite", "nodes", ...oldNodes, "pool=next"]);
    const before = (await demo.pods()).map(({ metadata }) => metadata.name);
    const created = await demo.podsCreatedDuring(() =>
      movesTo(oldNodes, "by nodeSelector", () => apply({ nodeSelector: { pool: "next" } })),
    );
    assert.deepEqual(
      created.filter((name) => before.includes(name)),
      [],
    );
  });
});
