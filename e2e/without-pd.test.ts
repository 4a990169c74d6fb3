/** Clients that know only PD's address, while PD is down. Runs the built programs. */
import assert from "node:assert/strict";
import { connect } from "@rhea/client/env-node";
import { folderPerTest } from "@rhea/testkit";
import { launchMember, ready, stopAll } from "./harness/members.js";
import { killAll, PROGRAMS, run, until } from "./harness/process.js";

const KEYS = ["a", "h", "p", "x"];

describe("routing without PD @long", function () {
  this.timeout(180_000);
  const at = folderPerTest();
  const before = process.env["RHEA_CACHE_DIR"];
  afterEach(async () => {
    if (before === undefined) delete process.env["RHEA_CACHE_DIR"];
    else process.env["RHEA_CACHE_DIR"] = before;
    await killAll();
  });

  it("reaches regions and stores that came after the cache was written", async () => {
    const pd = await ready(launchMember("pd", at("pd-0"), ["--replicas", "1"]), 60_000);
    const startStore = (name: string) => ready(launchMember("store", at(name), ["--pd", pd.address]), 60_000);
    const rheactl = async (cacheDir: string, ...args: string[]) => {
      process.env["RHEA_CACHE_DIR"] = cacheDir;
      return run(PROGRAMS.rheactl, ["--pd", pd.address, ...args], { timeoutMs: 60_000 });
    };
    await startStore("store-0");
    assert.equal((await rheactl(at("cache"), "put", "a", "a", "--timeout", "30s")).code, 0);

    const later = await startStore("store-1");
    const uncached = await connect({ pd: [pd.address], timeoutMs: 30_000 });
    try {
      const regions = async () => (await uncached.admin.regions()).routes;
      for (const [i, key] of KEYS.slice(1).entries()) {
        const regionId = (await regions()).at(-1)?.region?.regionId ?? 0;
        await uncached.admin.addOperation({ kind: "split", regionId, splitKey: key });
        await until(`a split at ${key}`, async () => (await regions()).length === i + 2, 60_000);
        await uncached.put(key, key);
      }
      const isMoved = async () =>
        (await regions()).some(({ region }) => region?.peers.every(({ storeId }) => storeId === later.id));
      await until("a region is on the later store alone", isMoved, 60_000);
    } finally {
      await uncached.close();
    }
    await stopAll([pd], "SIGKILL");

    assert.equal((await rheactl("", "get", "x", "--timeout", "2s")).code, 4);
    const kv = await connect({ pd: [pd.address], cacheDir: at("cache"), timeoutMs: 30_000 });
    try {
      for (const key of KEYS) assert.equal((await kv.getAndPut(key, "new"))?.toString(), key);
    } finally {
      await kv.close();
    }
    assert.equal((await rheactl(at("cache"), "get", "x", "--timeout", "30s")).out, "new\n");
  });
});
