/** What a failover leaves alone: held locks, and the pair that a cluster was copied from. */
import assert from "node:assert/strict";
import { standbyCallsOf } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { namesIn } from "./drills.js";
import { agentClient, destroy, get, pass, reports, restart, run, says, serves, start, wait } from "./scenario-steps.js";
import type { Site } from "./sites.js";

const FAILOVER = { isStandby: false, failoverFromEpoch: 1 };
const FIRST_REGION = { start: "", end: "\0" };

/** A copy with a new ID has the record of a cluster that is not itself, and the location knows nothing of it. */
async function turnIntoCopy(site: Site, unknown: string): Promise<void> {
  site.agents.stop();
  await pass(site, 1_000);
  const { store } = site.repository;
  for (const name of await namesIn(store, unknown)) await store.delete(name);
  const calls = standbyCallsOf(agentClient(site));
  const [fence] = await run(site, calls.fences(FIRST_REGION, {}));
  const record = JSON.stringify({ ...(JSON.parse(fence!.record!) as object), clusterId: 99 });
  const { generation } = fence!;
  await run(site, calls.setFences(FIRST_REGION, { record, generation, expectedGeneration: generation }, {}));
}

describe("a simulated pair", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("keeps a lock taken through a failover for its whole lease, and no released one", async () => {
    const { a, b, follow } = await start();
    const options = { leaseMs: 30_000, watchdog: false };
    const [held, released] = [a.client.lock("k05", options), a.client.lock("k06", options)];
    await run(a, Promise.all([held.lock(), released.lock()]));
    await follow();
    await run(a, released.unlock());
    await pass(a, 12_000);
    // The holder may renew the lease just now, which the standby would not learn.
    destroy(a);
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    const take = (key: string) => run(b, b.client.lock(key, options).tryLock());
    assert.equal(await take("k06"), true);
    await pass(b, 20_000);
    assert.equal(await take("k05"), false);
    await pass(b, 11_000);
    assert.equal(await take("k05"), true);
  });

  it("does not hear from a copy of the standby, which opens on its own once it is to be no standby", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    await turnIntoCopy(b, "sites/2/");
    b.agents.restart({ isStandby: true });
    await says(b, /copy of cluster 99.*turn off --standby/);
    assert.equal(await serves(b), false);
    b.agents.restart(FAILOVER);
    await says(b, /this cluster is no standby/);
    assert.equal(await get(b, "k01"), "first");
    await pass(a, 6_000);
    assert.deepEqual([await serves(a), await serves(b)], [true, true]);
    assert.deepEqual(await namesIn(store, "sites/"), await namesIn(store, "sites/1/"));
  });

  it("does not hear from a copy of the primary, which needs no check to start", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    destroy(b);
    await turnIntoCopy(a, "sites/");
    restart(a);
    a.agents.restart();
    await wait(a, () => a.stores().every(({ engine }) => engine?.restoreGate.isClosed === false));
    await pass(a, 3_000);
    assert.equal(await serves(a), true);
    assert.deepEqual(await namesIn(store, "sites/"), []);
  });
});
