/**
 * The program that distance.test.ts runs behind a delay line: a checked workload, during which one store is killed and
 * then one loses its disk. Its arguments are the seed and the round-trip time in ms.
 */
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { createRandom } from "@rhea/testkit";
import { startWorkload, type Workload } from "./consistency/workload.js";
import { SMALL_BUFFERS } from "./harness/compactions.js";
import { OperatedCluster, storesOf } from "./harness/local-cluster.js";
import { until } from "./harness/process.js";
import { busiestStore, smokeManifest, untilHealthy } from "./smoke/fixture.js";

const CLIENTS = 24;
const ANSWERS = 300;
const LIMIT_MS = 180_000;

const [seed = NaN, roundTripMs = NaN] = process.argv.slice(2).map(Number);
const fixture = new OperatedCluster({ storeFlags: SMALL_BUFFERS });
fixture.write(smokeManifest({ stores: 3 }));

async function prepare(): Promise<void> {
  const client = await fixture.start(LIMIT_MS);
  await until("the region is split", async () => {
    const { routes } = await client.admin.regions();
    if (routes.length > 1) return true;
    const regionId = routes[0]?.region?.regionId ?? 0;
    // PD refuses it while another operation runs.
    await Promise.allSettled([client.admin.addOperation({ kind: "split", regionId, splitKey: ["r/", "s/"] })]);
    return false;
  });
  await client.put("delay", "");
  const beginMs = performance.now();
  await client.put("delay", "");
  assert.ok(performance.now() - beginMs >= 2 * roundTripMs, "a replicated write took less than two round trips");
}

async function injectFaults(workload: Workload): Promise<void> {
  const [cluster, admin] = [fixture.operator, await fixture.admin()];
  workload.addClients(CLIENTS);
  await workload.untilMore(ANSWERS);
  cluster.kill(busiestStore(cluster.status()).name, "SIGKILL");
  await workload.untilMore(ANSWERS);
  await cluster.ready(LIMIT_MS);
  await untilHealthy(admin, 3, LIMIT_MS);

  const lost = busiestStore(cluster.status());
  cluster.kill(lost.name, "SIGKILL");
  renameSync(lost.dataPath, join(cluster.dataDir, "../lost"));
  await workload.untilMore(ANSWERS);
  await cluster.until(`${lost.name} is replaced`, LIMIT_MS, (status) =>
    storesOf(status).every(({ name }) => name !== lost.name),
  );
  await untilHealthy(admin, 3, LIMIT_MS);
  await workload.untilMore(ANSWERS);
}

let workload: Workload | undefined;
let hasPassed = false;
process.once("SIGTERM", () => void fixture.close(false).finally(() => process.exit(1)));
try {
  await prepare();
  workload = await startWorkload(fixture.operator.status().pd, createRandom(seed).int);
  await injectFaults(workload);
  assert.deepEqual(await workload.judge(), []);
  hasPassed = true;
} finally {
  await workload?.close();
  await fixture.close(!hasPassed);
  if (!hasPassed) process.stderr.write(`the logs are in ${fixture.folder}\n`);
}
