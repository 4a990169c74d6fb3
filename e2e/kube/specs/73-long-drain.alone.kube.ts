/** A drain that outlasts `failover.deadAfterSeconds`, on three nodes with node-local volumes. */
import assert from "node:assert/strict";
import { conditionOf, needsNodes, nodeOf, sleep, stopNode, until, useLane, type Pod } from "../harness/index.js";

const DEAD_AFTER_S = 30;
const NODES = ["node-1", "node-2", "node-3"];

describe("a long drain", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const pdNodes = async () => (await demo.pods("pd")).map(nodeOf).sort();
  const nodeOfMember = async () => `node-${nodeOf(await lane.get<Pod>("Pod", "demo-pd-2"))}`;
  const boundClaims = () =>
    lane.kubectl(["get", "pvc", "-o", 'jsonpath={.items[?(@.status.phase=="Bound")].metadata.uid}']);

  before(function () {
    needsNodes(this);
  });
  afterEach(() => lane.kubectl(["uncordon", ...NODES]));

  it("starts with one PD member on each node", async () => {
    await demo.apply({ pd: { replicas: 3 }, stores: { replicas: 3 }, failover: { deadAfterSeconds: DEAD_AFTER_S } });
    await demo.untilReady(240_000);
    assert.deepEqual(await pdNodes(), [1, 2, 3]);
    await (await demo.connect()).put("key", "kept");
  });

  it("keeps the evicted members' volumes while every other node has a peer or is cordoned", async () => {
    const claims = await boundClaims();
    const flags = ["--delete-emptydir-data", "--pod-selector=rheakv.io/cluster=demo"];
    await lane.kubectl(["drain", await nodeOfMember(), ...flags], { timeoutMs: 120_000 });
    await sleep(2 * DEAD_AFTER_S * 1000);
    const stalled = conditionOf(await demo.untilCondition("Stalled", "True", 30_000), "Stalled");
    assert.match(stalled?.message ?? "", /demo-pd-2.*it is kept/);
    await lane.kubectl(["cordon", ...NODES]);
    await sleep(DEAD_AFTER_S * 1000);
    await lane.kubectl(["uncordon", ...NODES]);
    await demo.untilReady(120_000);
    assert.equal(await boundClaims(), claims);
    assert.deepEqual(await pdNodes(), [1, 2, 3]);
  });

  it("reports two PD members on one node after a volume is lost, and spreads them again", async function () {
    this.timeout(600_000);
    const node = await nodeOfMember();
    await lane.kubectl(["cordon", node]);
    await lane.remove("PersistentVolumeClaim", "data-demo-pd-2");
    await lane.remove("Pod", "demo-pd-2");
    await until("the replacement has a node", async () => nodeOf(await lane.get<Pod>("Pod", "demo-pd-3")), 120_000);
    const spread = conditionOf(await demo.untilReady(120_000), "ReplicasSpread");
    assert.equal(spread?.status, "False");
    assert.match(spread.message ?? "", /voters of PD/);
    await lane.kubectl(["uncordon", node]);
    // The operator moves a member only to a node that has been ready for five minutes.
    await until("each node has one member", async () => (await pdNodes()).join() === "1,2,3", 330_000);
    assert.equal(conditionOf(await demo.untilReady(60_000), "ReplicasSpread")?.status, "True");
  });

  it("keeps PD's quorum when a node then loses power", async () => {
    const [client, admin] = [await demo.connect(), await demo.admin()];
    await stopNode(nodeOf((await demo.pods("pd"))[0]));
    await until("PD serves", () => admin.stores(), 90_000);
    assert.equal(String(await until("the key is read", () => client.get("key"), 60_000)), "kept");
  });
});
