import type { OperatedCluster } from "../harness/local-cluster.js";
import { smokeManifest } from "./fixture.js";
import type { StepLog } from "./report.js";

const MAX_KEYS = 250;
const KEYS = 4_000;
const LEFT = "fill/00000";

/**
 * Fills the cluster until it splits, deletes all but one key, and waits until PD has merged what is left into one
 * region.
 */
export async function fillAndEmpty(fixture: OperatedCluster, log: StepLog): Promise<void> {
  const [cluster, client] = [fixture.operator, await fixture.client()];
  const untilRegions = async (what: string, isSo: (count: number) => boolean) => {
    const status = await cluster.until(what, 40_000, (now) => now.isReady && isSo(now.cluster.regions?.total ?? 0));
    return status.cluster.regions?.total ?? 0;
  };
  await client.deleteRange({ all: true });
  const before = (await client.admin.regions()).routes.length;
  fixture.write(smokeManifest({ stores: 3, regions: { maxKeys: MAX_KEYS } }));
  await client.putAll(
    Array.from({ length: KEYS }, (_, i) => ({ key: `fill/${String(i).padStart(5, "0")}`, value: `${i}` })),
  );
  log.figure(
    `regions with ${KEYS} keys`,
    await untilRegions("regions have split", (count) => count >= before + KEYS / MAX_KEYS - 1),
  );
  await client.deleteRange({ start: `${LEFT}\0`, all: true });
  const begin = performance.now();
  fixture.write(smokeManifest({ stores: 3, regions: { maxKeys: MAX_KEYS, merge: { afterSeconds: 1 } } }));
  log.figure("regions with one key", await untilRegions("regions have merged", (count) => count === 1));
  log.figure("merged after", `${((performance.now() - begin) / 1000).toFixed(1)} s`);
  const left = (await client.scan()).map(({ key, value }) => `${key.toString()}=${value.toString()}`).join();
  if (left !== `${LEFT}=0`) throw new Error(`the merged region holds ${left.slice(0, 200) || "nothing"}`);
}
