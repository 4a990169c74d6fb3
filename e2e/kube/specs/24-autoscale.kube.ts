/** The stores follow the number of regions from 3 to 6 and back, under load, and every status on the way is checked. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import {
  checksum,
  conditionOf,
  note,
  startLoad,
  timed,
  useLane,
  type Checksum,
  type Load,
  type RheaClusterObject,
} from "../harness/index.js";

const WAIT_MS = 4 * 60_000;
const TARGET = 10;
const COUNTS =
  /^(\d+) of (\d+) stores serving(?:, (\d+) joining)?(?:, (\d+) leaving)?;.* (\d+) regions?, 0 under-replicated/;
const entries = (prefix: string, length: number) =>
  Array.from({ length }, (_, at) => ({ key: `${prefix}/${10_000 + at}`, value: `${at}` }));

function assertReadyAndConsistent(cluster: RheaClusterObject): void {
  const { status } = cluster;
  const ready = conditionOf(cluster, "Ready");
  const shown = JSON.stringify(status, null, 1);
  assert.equal(ready?.status, "True", shown);
  const counts: readonly (string | undefined)[] = COUNTS.exec(ready.message ?? "") ?? assert.fail(shown);
  const [, serving = 0, listed = 0, joining = 0, leaving = 0, regions] = counts.map((count) => Number(count ?? 0));
  assert.ok(serving >= 3 && serving <= listed, shown);
  const { replicas = 0 } = status ?? {}; // without the stores that drain
  assert.ok(replicas <= serving && replicas >= serving - leaving, shown);
  assert.equal(listed + joining - leaving, status?.wantedReplicas, shown);
  assert.deepEqual(status?.regions, { total: regions, underReplicated: 0, noQuorum: 0 }, shown);
}

describe("autoscaling by the number of regions", function () {
  this.timeout(2 * WAIT_MS);
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const kept = () => checksum(client, { start: "kept/", end: "kept0" });
  let client: RheaClient;
  let load: Load;
  let data: Checksum;

  /** Changes the data, and waits until two stores, or one, share the regions of each zone. */
  async function follows(what: string, count: number, change: () => Promise<unknown>): Promise<void> {
    const isBalanced = ({ status }: RheaClusterObject) =>
      status?.stores?.length === count &&
      status.stores.every(({ state, regions = 0 }) => state === "Up" && regions > 0) &&
      status.rebalancing === undefined;
    const { seconds, result: versions } = await timed(() =>
      demo.versionsDuring(async () => {
        await change();
        await demo.until(`${count} stores are balanced`, isBalanced, WAIT_MS);
        await demo.untilReady(WAIT_MS);
      }),
    );
    const { status } = versions.at(-1) ?? assert.fail();
    const spread = status?.stores?.map(({ name, regions }) => `${name} ${regions}`).join(", ");
    note(what, `${seconds} s, ${versions.length} statuses, ${status?.regions?.total} regions: ${spread}`);
    versions.forEach(assertReadyAndConsistent);
    assert.ok(
      versions.some((version) => version.status?.rebalancing !== undefined),
      "no status showed the moves",
    );
    assert.equal(new Set(status?.stores?.map(({ node }) => node)).size, 3);
    assert.equal((await (await demo.admin()).stores()).length, count);
    assert.match((await lane.plugin(["status", "demo"])).out, new RegExp(`${count} of ${count} stores serving`));
  }

  it("starts with three stores", async () => {
    const autoscale = { maxReplicas: 6, targetRegionsPerStore: TARGET, cooldownSeconds: 5, scaleInDelaySeconds: 5 };
    await demo.apply({
      pd: { replicas: 1 },
      stores: { replicas: 3, autoscale },
      regions: { maxKeys: 200, merge: { maxKeys: 50, afterSeconds: 5 } },
    });
    await demo.untilReady(WAIT_MS);
    client = await demo.connect();
    load = await startLoad(client, { writers: 2, pauseMs: 100 });
    await client.putAll(entries("kept", 500));
    data = await kept();
  });

  it("grows to six when the regions split", () => follows("3 -> 6", 6, () => client.putAll(entries("more", 1_800))));

  it("shrinks to three when they merge", () => follows("6 -> 3", 3, () => client.deleteRange("more/", "more0")));

  it("has failed no call, and lost no key", async () => {
    const { ok, failed, errors, maxPauseMs } = await load.stop();
    note("load", `${ok} operations, longest pause ${maxPauseMs} ms`);
    assert.equal(failed, 0, JSON.stringify(errors));
    assert.deepEqual(await kept(), data);
  });
});
