/** Karpenter removes the node that has the only replica of a region: it taints the node, and evicts its pods. */
import assert from "node:assert/strict";
import { checksum, needsNodes, nodeOf, stopNode, until, useLane, type Checksum, type Pod } from "../harness/index.js";

const TAINT = "karpenter.sh/disrupted:NoSchedule";
const DATA = { start: "data/", end: "data0" };

describe("the node of a sole replica", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  let data: Checksum;
  let node: number;

  function evict(name: string): Promise<string> {
    const input = JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } });
    const path = `/api/v1/namespaces/${lane.namespace}/pods/${name}/eviction`;
    return lane.kubectl(["create", "--raw", path, "-f", "-"], { input });
  }

  async function isVacated(): Promise<boolean> {
    const left = (await demo.pods()).filter(({ spec }) => spec.nodeName === `node-${node}`);
    await Promise.all(left.map(({ metadata }) => evict(metadata.name)));
    return left.length === 0;
  }

  before(function () {
    needsNodes(this);
  });

  it("refuses the store's eviction", async () => {
    await demo.apply({ pd: { replicas: 1 }, stores: { replicas: 3 }, regions: { replicas: 1 } });
    const { status } = await demo.untilReady(180_000);
    const client = await demo.connect();
    await client.putAll(Array.from({ length: 100 }, (_, at) => ({ key: `data/${at}`, value: `${at}` })));
    data = await checksum(client, DATA);
    const { name } = status?.stores?.find(({ regions = 0 }) => regions > 0) ?? assert.fail("no store has a region");
    node = nodeOf(await lane.get<Pod>("Pod", name));
    await assert.rejects(evict(name), /disruption budget/);
  });

  it("is vacated once it is tainted, and its removal loses no key", async () => {
    await lane.kubectl(["taint", "node", `node-${node}`, TAINT]);
    try {
      await until("no pod is left on the node", isVacated, 240_000, { everyMs: 2_000 });
      await stopNode(node);
      assert.deepEqual(await checksum(await demo.connect(), DATA), data);
    } finally {
      await lane.kubectl(["taint", "node", `node-${node}`, `${TAINT}-`]);
    }
  });
});
