import assert from "node:assert/strict";
import { operationRequest } from "../testing/requests.js";
import { VirtualCluster } from "../testing/virtual-cluster.js";
import { waitForNewLeader } from "./new-leader-wait.js";
import { addOperation } from "./operations-api.js";

async function requestAfterElection(kind: string, origin = "user") {
  const { sim } = await VirtualCluster.of(3);
  await sim.time.advance(10_000);
  const region = [...sim.regions.values()][0]!;
  const followers = region.peers.filter(({ peerId }) => peerId !== region.leaderPeerId);
  region.term++;
  sim.report(region, { pendingPeers: followers });
  const request = operationRequest({ kind, origin, regionId: region.regionId, storeId: followers[0]!.storeId });
  let outcome = "waiting";
  waitForNewLeader(sim.leading, request, sim.time.scheduler)
    .then(() => addOperation(sim.leading, request))
    .then(
      () => (outcome = "accepted"),
      (error: unknown) => (outcome = String(error)),
    );
  const outcomeAfter = async (ms: number) => {
    await sim.time.advance(ms);
    return outcome;
  };
  return { outcomeAfter, reportAgain: () => sim.report(region) };
}

describe("a request for a region whose new leader has not heard from its followers", () => {
  for (const kind of ["transfer-leader", "remove-peer"])
    it(`${kind} is accepted after the leader's next report`, async () => {
      const { outcomeAfter, reportAgain } = await requestAfterElection(kind);
      assert.equal(await outcomeAfter(250), "waiting");
      reportAgain();
      assert.equal(await outcomeAfter(100), "accepted");
    });

  it("is refused if they stay pending", async () => {
    const { outcomeAfter } = await requestAfterElection("transfer-leader");
    assert.match(await outcomeAfter(2_100), /is down or pending/);
  });

  it("does not hold up the operator", async () => {
    const { outcomeAfter } = await requestAfterElection("transfer-leader", "operator");
    assert.match(await outcomeAfter(1), /is down or pending/);
  });
});
