/**
 * Each load beside a client that writes and reads one small value after the other. Times depend on the machine, so they
 * are printed, and judged only coarsely.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import type { RheaClient } from "@rhea/client";
import { launch, until } from "../harness/process.js";
import { PD, STORES, TlsCluster } from "../harness/tls-cluster.js";
import { LOADS, prepare, type Target } from "./loads.js";

const ABUSER = fileURLToPath(new URL("abuser.ts", import.meta.url));
const TURN_PROBE = fileURLToPath(new URL("turn-probe.mjs", import.meta.url));
const BACK_WITHIN_MIB = 100;
const WORST_MS = 5_000;
const PEAK_WITHIN_MIB = 500;
/** Only `npm run abuse` runs those that wait for the store's patience to end, or write 500 MiB. */
const NAMES = Object.keys(LOADS).filter(
  (name) => "RHEA_ABUSE_INPUTS" in process.env || /multi-gets|putIfAbsent|headers|connections/.test(name),
);

/** Calls until `isOver`, and gives the times in ms. */
async function bystander(kv: RheaClient, isOver: (calls: number) => boolean) {
  const times: number[] = [];
  while (!isOver(times.length)) {
    const began = performance.now();
    if (times.length % 2 === 0) await kv.put("small", String(times.length));
    else assert.equal(String(await kv.get("small")), String(times.length - 1));
    times.push(performance.now() - began);
  }
  times.sort((a, b) => a - b);
  return { p99: times[Math.floor(0.99 * times.length)] ?? 0, worst: times.at(-1) ?? 0 };
}

/** What `turn-probe.mjs` has printed. */
function describeTurns(logs: readonly string[]): string {
  const long = [...logs.join().matchAll(/a turn took (\d+) ms/g)].map(([, ms]) => Number(ms));
  return long.length === 0 ? "no long turn" : `${long.length} long turns, up to ${Math.max(...long)} ms`;
}

describe("a cluster under requests that are too much @long", function () {
  this.timeout(700_000);
  let cluster: TlsCluster;
  let root: RheaClient;
  const memory = () => STORES.map((store) => cluster.residentMib(store));
  const logs = () => STORES.map((store) => cluster.processes.get(store)?.said() ?? "");

  async function target(): Promise<Target> {
    const { routes, stores } = await root.admin.regions();
    const { region, leader } = routes[0] ?? {};
    assert.ok(region?.epoch);
    return {
      pd: cluster.address(PD),
      store: stores.find(({ storeId }) => storeId === leader?.storeId)?.address ?? "",
      region: { regionId: region.regionId, confVer: region.epoch.confVer, version: region.epoch.version },
      tls: await cluster.certificate("client", "mallory"),
    };
  }

  before(async () => {
    // A cache keeps its memory, so it must be well below BACK_WITHIN_MIB.
    cluster = new TlsCluster([`--import=${TURN_PROBE}`], ["--leveldb.cache-bytes=32Mi"]);
    root = await cluster.open();
    await root.admin.setClusterConfig({
      users: { list: [{ name: "mallory", grants: [{ prefix: "open/", access: "write" }] }] },
    });
    await prepare(root);
    await bystander(root, (calls) => calls === 1_000);
  });
  after(() => cluster.close());

  for (const name of NAMES) {
    it(`serves others and gets its memory back: ${name}`, async () => {
      const atRest = await bystander(root, (calls) => calls === 1_000);
      const before = memory();
      const growth = () => Math.max(...memory().map((mib, i) => mib - (before[i] ?? 0)));
      const abuser = launch("--import=tsx", [ABUSER, name, JSON.stringify(await target())]);
      await abuser.says(/begins/, 60_000);
      const logsBefore = logs();
      const seen = { isOver: false, peak: 0, beganMs: performance.now() };
      void abuser.ended.then(() => (seen.isOver = true));
      const { p99, worst } = await bystander(root, (calls) => {
        if (calls % 4 === 0) seen.peak = Math.max(seen.peak, growth());
        return seen.isOver;
      });
      const times = `p99 ${p99.toFixed(1)} ms (${atRest.p99.toFixed(1)} at rest), worst ${worst.toFixed()} ms`;
      const turns = describeTurns(logs().map((log, i) => log.slice(logsBefore[i]?.length)));
      const seconds = ((performance.now() - seen.beganMs) / 1_000).toFixed(1);
      console.log(`    ${name}: ${seconds} s, ${times}, ${turns}, at most +${seen.peak} MiB`);
      assert.equal((await abuser.ended).code, 0, abuser.said());
      await until("memory is back", async () => growth() <= BACK_WITHIN_MIB || undefined, 60_000).catch(() =>
        assert.fail(`after a minute the stores have ${memory().join()} MiB, before they had ${before.join()}`),
      );
      assert.ok(worst < WORST_MS, times);
      assert.ok(seen.peak <= PEAK_WITHIN_MIB, `a store grew by ${seen.peak} MiB`);
    });
  }
});
