/** `rheactl recover` on real processes. One cluster goes through all disasters, on new ports at each start. */
import assert from "node:assert/strict";
import { renameSync, rmSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { folderPerTest } from "@rhea/testkit";
import { launchMember, ready, stopAll, type Member } from "./harness/members.js";
import { copyAtOneMoment, killAll, PROGRAMS, run } from "./harness/process.js";
import { untilHealthy } from "./smoke/fixture.js";

describe("rheactl recover", function () {
  this.timeout(240_000);
  let pd: Member;
  let lastNumber = -1;
  afterEach(killAll);
  const at = folderPerTest();

  const launchStore = (name: string) => launchMember("store", at(name), ["--pd", pd.address]);
  const startStores = (...names: string[]) => Promise.all(names.map((name) => ready(launchStore(name), 60_000)));
  const recover = (flags: string[], input = "") =>
    run(PROGRAMS.rheactl, ["--pd", pd.address, "recover", ...flags], { input, timeoutMs: 90_000 });
  async function withClient(use: (kv: RheaClient) => Promise<unknown>): Promise<void> {
    const kv = await connect({ pd: [pd.address], timeoutMs: 30_000 });
    await use(kv).finally(() => kv.close());
  }
  const checkData = () =>
    withClient(async (kv) => {
      assert.equal(String(await kv.get("key")), "value");
      assert.deepEqual(await kv.admin.keyspaces.names(), ["apps"]);
      const { start } = await kv.getSequence("ids", 1);
      assert.ok(start > lastNumber, `${start} after ${lastNumber}`);
      lastNumber = start;
    });

  /** PD has seen a later start of every store, so it rejects all three. */
  async function startFromCopies(originals: Member[]): Promise<Member[]> {
    for (const { name, process } of originals)
      copyAtOneMoment(at(name), at(`${name}-copy`), (signal) => process.kill(signal));
    await stopAll(originals, "SIGKILL");
    const restarted = await startStores("a", "b", "c");
    await checkData();
    await stopAll(restarted, "SIGKILL");
    for (const { name } of originals) {
      rmSync(at(name), { recursive: true });
      renameSync(at(`${name}-copy`), at(name));
    }
    const copies = await startStores("a", "b", "c");
    await copies[0]!.process.says(/this disk is stale/);
    return copies;
  }

  it("starts from stale volume copies, and then survives the loss of two stores and PD @long", async () => {
    pd = await ready(launchMember("pd", at("pd"), []), 60_000);
    const originals = await startStores("a", "b", "c");
    await withClient(async (kv) => {
      await untilHealthy(kv.admin, 3, 60_000);
      await kv.admin.setClusterConfig({ repair: "operator" });
      await kv.put("key", "value");
      await kv.admin.keyspaces.create("apps");
    });
    assert.match((await recover(["--yes"])).out, /nothing to recover/);

    const copies = await startFromCopies(originals);
    assert.match((await recover([], "no\n")).err, /nothing was changed/);
    const first = await recover([], "recover\n");
    assert.match(first.out + first.err, / stale\n[^]*keyspace apps[^]*Recovered: all regions are fully replicated/);
    await checkData();

    await stopAll([pd, ...copies], "SIGKILL");
    const flags = ["--initial-state", "lost", "--cluster-id", String(pd.id)];
    pd = await ready(launchMember("pd", at("new-pd"), flags, pd.address), 60_000);
    await startStores("a");
    const preview = await recover(["--lost", "b,c", "--dry-run", "-o", "json"]);
    const { recovered, rebuildsPd } = JSON.parse(preview.out) as Record<string, unknown>;
    assert.deepEqual({ recovered, rebuildsPd }, { recovered: false, rebuildsPd: true });
    const second = await recover(["--yes", "--lost", "b,c", "--sequence-margin", "1000"]);
    assert.match(second.out + second.err, /1 of 3 +a [^]*never return: (b, c|c, b)[^]*add 2 empty stores/);
    const before = lastNumber;
    await checkData();
    // A retried repair adds the margin again. The default would add at least three million.
    assert.ok(lastNumber < before + 1_000_000, `${lastNumber} after ${before}`);

    for (const { code, err } of await Promise.all(["b", "c"].map((name) => launchStore(name).ended)))
      assert.equal(code, 7, err);
    for (const name of ["b", "c"]) rmSync(at(name), { recursive: true });
    await startStores("b", "c");
    await withClient((kv) => untilHealthy(kv.admin, 3, 60_000));
  });
});
