/** Two regions on three stores each, and two gateways. The previous release's clients send an Idempotency-Key. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "../harness/boundaries.js";
import { PYTHON, go, hasClientTools, output } from "../harness/clients.js";
import { launchGateway } from "../harness/gateway.js";
import { HandCluster } from "../harness/hand-cluster.js";
import { hasJavaTools } from "../harness/java.js";
import { inClone } from "../harness/page.js";
import { previousRelease } from "../harness/previous-release.js";
import { killAll, until } from "../harness/process.js";
import { Driver, WAIT_MS } from "./driver.js";
import { JavaHost } from "./java-host.js";
import { LONG_MS } from "./scenario.js";

const REGIONS = [
  { prefix: "a/", stores: ["store-0", "store-1", "store-2"] },
  { prefix: "x/", stores: ["store-3", "store-4", "store-5"] },
] as const;

async function place({ admin }: RheaClient, at: number, wanted: readonly string[]): Promise<void> {
  const isPlaced = async (): Promise<boolean> => {
    const [{ routes }, stores] = [await admin.regions(), await admin.stores()];
    const ids = wanted.map((name) => stores.find(({ store }) => store?.name.endsWith(name))?.store?.storeId);
    const { regionId, peers } = routes[at]!.region!;
    const fromStoreId = peers.find(({ storeId }) => !ids.includes(storeId))?.storeId;
    const storeId = ids.find((id) => peers.every((peer) => peer.storeId !== id));
    if (fromStoreId === undefined || storeId === undefined) return fromStoreId === storeId;
    await admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId });
    return false;
  };
  await until("the replicas have moved", () => isPlaced().catch(() => false), WAIT_MS);
}

describe("clients of this release and the last (need Go, .ci/install python-client java, and Git history) @long", function () {
  this.timeout(600_000);
  const folder = folderPerSuite();
  const drivers: Driver[] = [];
  let cluster: HandCluster | undefined;

  after(async () => {
    for (const driver of drivers) driver.signal("SIGKILL");
    await cluster?.close();
    await killAll();
  });

  /** Starts the Go and Python drivers of a source tree. */
  async function startDrivers(tree: string, name: string, urls: readonly string[]): Promise<void> {
    await go(["build", "-o", folder(name), "."], `${tree}/e2e/clients/driver`);
    const env = { PYTHONPATH: `${tree}/clients/python/src`, PYTHONUNBUFFERED: "1", PYTHONDONTWRITEBYTECODE: "1" };
    drivers.push(new Driver([folder(name), "", ...urls], env));
    drivers.push(new Driver([PYTHON, `${tree}/e2e/clients/driver/main.py`, "blocking", "", ...urls.toReversed()], env));
  }

  it("write, lock and run transactions in either region while the other is down", async function () {
    const release = previousRelease();
    if (!hasClientTools() || !hasJavaTools() || release === undefined) this.skip();
    cluster = new HandCluster(folder(), "outage", 1, 6);
    const kv = await cluster.open();
    await kv.admin.setClusterConfig({
      leaderBalanceLimit: 0,
      regionBalanceLimit: 0,
      scatterLimit: 0,
      hotWriteLimit: 0,
    });
    await setBoundary(kv.admin, "m", true);
    for (const [at, { stores }] of REGIONS.entries()) await place(kv, at, stores);
    const urls = (await Promise.all([0, 1].map(() => launchGateway(cluster!.pdAddresses.join())))).map(
      ({ url }) => url,
    );
    mkdirSync(folder("old"));
    await output(["git", "archive", "-o", folder("old.tar"), release, "clients", "e2e/clients/driver"], inClone("."));
    await output(["tar", "-xf", folder("old.tar")], folder("old"));
    await Promise.all([startDrivers(inClone("."), "new-go", urls), startDrivers(folder("old"), "old-go", urls)]);
    using java = await JavaHost.start();
    drivers.push(java.driver(["", ...urls]));

    for (const [down, up] of [REGIONS, REGIONS.toReversed()]) {
      await cluster.stop(down.stores, "SIGKILL");
      const blocked = drivers.map((driver) => driver.call("increment", { key: down.prefix, timeoutMs: LONG_MS }));
      for (const [at, driver] of drivers.entries()) {
        const key = `${up.prefix}${at}`;
        await driver.call("increment", { key });
        await driver.call("txn", { checks: [{ key, value: "1" }], puts: [{ key, value: "2" }] });
        const lock = driver.start("lock", { key, ttlMs: LONG_MS });
        await lock.event(0);
        await lock.cancel();
        assert.equal(String(await kv.get(key)), "2");
        await driver.call("deletePrefix", { prefix: key });
        assert.deepEqual([await kv.get(key), await driver.call("holder", { key })], [undefined, null]);
      }
      await cluster.start(down.stores);
      await Promise.all(blocked);
      assert.equal(String(await kv.get(down.prefix)), String(drivers.length));
    }
  });
});
