import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { PdMethods, VerifyMethods } from "@rhea/proto";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { createAdmin } from "../client.js";

/**
 * Compares region 5. PD names `leaders` in turn, then the last again; 0: none. Store 1 refuses with `refusal`, store 2
 * answers.
 */
async function compare(leaders: number[], refusal: RheaError, abortAtStore?: AbortController) {
  const time = new VirtualTime();
  const net = new TestNet(time, 0);
  const stores = [1, 2].map((storeId) => ({ storeId, address: `store-${storeId}:1` }));
  const asked: number[] = [];
  for (const { storeId, address } of stores) {
    const server = net.of(address).createServer();
    server.unary(VerifyMethods.Compare, async () => {
      asked.push(storeId);
      abortAtStore?.abort();
      if (storeId === 1) throw refusal;
      return { verdict: "equal" };
    });
    await server.listen(address);
  }
  const pd = net.of("pd").createServer();
  pd.unary(PdMethods.GetRegion, async ({ regionId }) => {
    const storeId = leaders.length > 1 ? leaders.shift() : leaders[0];
    return { routes: [{ region: { regionId }, leader: { storeId } }], stores };
  });
  await pd.listen("pd:1");
  const env = { net: net.of("client"), clock: time.clock, scheduler: time.scheduler, rng: createRandom(1) };
  const end = await time
    .finish(
      createAdmin({ pd: ["pd:1"], clusterId: 9 }, env).compareRegion(
        5,
        abortAtStore && { signal: abortAtStore.signal },
      ),
    )
    .then(
      ({ verdict }) => verdict,
      (error: unknown) => RheaError.from(error).code,
    );
  return { end, asked, tookMs: time.nowMs };
}

describe("a comparison of a region's replicas", () => {
  const notLeader = new RheaError("NOT_LEADER", "another leads");

  it("asks PD again after a pause while there is no leader or the named one refuses", async () => {
    assert.deepEqual(await compare([0, 1, 2], notLeader), { end: "equal", asked: [1, 2], tookMs: 500 });
  });

  it("is cancelled by its signal", async () => {
    const { end, asked } = await compare([2], notLeader, new AbortController());
    assert.deepEqual([end, asked], ["CANCELLED", [2]]);
  });

  it("is repeated after any refusal that names a time to wait, and after no other", async () => {
    const tooOld = (details = {}) => new RheaError("VERSION_UNSUPPORTED", "a store is too old", { details });
    assert.equal((await compare([1, 2], tooOld({ retryAfterMs: 250 }))).end, "equal");
    assert.deepEqual(await compare([1, 2], tooOld()), { end: "VERSION_UNSUPPORTED", asked: [1], tookMs: 0 });
  });

  it("ends with the last refusal after 40 attempts", async () => {
    const { end, asked } = await compare([1], notLeader);
    assert.deepEqual([end, asked.length], ["NOT_LEADER", 40]);
  });
});
