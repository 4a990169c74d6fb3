/** A real `rhea-pd` with the example plugin beside a bad one. Runs the built programs. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { connectAdmin } from "@rhea/client/env-node";
import { folderPerTest, closersPerTest } from "@rhea/testkit";
import { launchMember, ready } from "./harness/members.js";
import { metricsOf } from "./harness/probes.js";
import { killAll, until } from "./harness/process.js";

const EXAMPLE = fileURLToPath(new URL("../examples/pd-plugin/leaders-at-home.mjs", import.meta.url));
const BAD = `export const plugin = ({ movePeer }) => ({
  handlers: { late: async () => { throw new Error("boom"); } },
  checkers: { unsafe: ({ regionId, peers }) => movePeer(regionId, peers[0].storeId, peers[1].storeId, "two in one") },
});`;

describe("plugins of a real PD @long", function () {
  this.timeout(180_000);
  const closers = closersPerTest();
  afterEach(killAll);
  const at = folderPerTest();

  it("bring all leaders home and spread them there, while a bad one is counted and skipped", async () => {
    mkdirSync(at("more"));
    writeFileSync(at("more/bad.mjs"), BAD);
    const flags = ["--plugins", `${EXAMPLE},${at("more")}`, "--schedule.leader-balance-limit", "0"];
    const pd = await ready(launchMember("pd", at("pd-0"), flags), 60_000);
    const startStore = (name: string, home: string) =>
      ready(launchMember("store", at(name), ["--pd", pd.address, "--labels", `home=${home}`]), 60_000);
    const admin = closers.keep(connectAdmin({ pd: [pd.address], timeoutMs: 30_000 }));
    await startStore("away", "no");
    await until("the first region", async () => (await admin.regions()).routes[0]?.leader ?? false, 60_000);
    const homes = await Promise.all([startStore("home-1", "yes"), startStore("home-2", "yes")]);
    const leaders = async () => {
      const { routes } = await admin.regions();
      return homes.map(({ id }) => routes.filter(({ leader }) => leader?.storeId === id).length).sort();
    };
    await until("the leader is home", async () => (await leaders()).join() === "0,1", 60_000);
    await pd.process.says(/a leader is home/);
    const regionId = (await admin.regions()).routes[0]?.region?.regionId ?? 0;
    await admin.addOperation({ kind: "split", regionId, splitKey: "m" });
    await until("a leader on each store at home", async () => (await leaders()).join() === "1,1", 60_000);
    // The bad checker is asked only about a region that has no operation, and whose cooldown has ended.
    for (const sample of [
      /^rhea_pd_operations_total\{kind="plugin-bring-home",state="succeeded"\} [1-9]/m,
      /^rhea_pd_plugin_failures_total\{part="late",failure="threw"\} [1-9]/m,
      /^rhea_pd_plugin_failures_total\{part="unsafe",failure="refused"\} [1-9]/m,
    ])
      await until(sample.source, async () => sample.test(await metricsOf(pd.status)), 60_000);
    assert.doesNotMatch(await metricsOf(pd.status), /kind="plugin-unsafe"/);
  });

  it("stop the start when one cannot be loaded", async () => {
    writeFileSync(at("broken.mjs"), "export function plugin( {");
    const { code, err } = await launchMember("pd", at("pd-0"), ["--plugins", at("broken.mjs")]).ended;
    assert.equal(code, 2);
    assert.match(err, /plugin \S+broken\.mjs cannot be loaded: SyntaxError/);
  });
});
