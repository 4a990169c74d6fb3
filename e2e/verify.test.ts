/**
 * Replicas that differ, on real processes: they are found, replaced, and nothing that was acknowledged is lost. Runs
 * the built programs.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { crc32 } from "@rhea/common";
import { openLevelKv } from "@rhea/store/env-node";
import { suiteCluster } from "./harness/local-cluster.js";
import { run, PROGRAMS, until } from "./harness/process.js";
import { untilReplicated } from "./harness/tls-cluster.js";

interface Finding {
  readonly regionId: number;
  readonly result: string;
  readonly message: string;
  readonly replicas: readonly { readonly storeId: number; readonly state: string }[];
}

/**
 * Changes one byte of a stored value and makes its checksum right again: as a store that has missed a write would have
 * it.
 */
function forge(key: string, envelope: Buffer, bits: number): Buffer {
  const forged = Buffer.from(envelope);
  forged[forged.length - 1] = (forged.at(-1) ?? 0) ^ bits;
  forged.writeUInt32LE(crc32(forged.subarray(5), crc32(Buffer.from(key, "latin1"))), 1);
  return forged;
}

describe("replicas that differ", function () {
  this.timeout(240_000);
  const cluster = suiteCluster("odd");
  const verify = async (...args: string[]) => {
    const { code, out, err } = await run(PROGRAMS.rheactl, ["--pd", cluster.pd, "-o", "json", "verify", ...args]);
    assert.ok(out.startsWith("["), err);
    return { code, err, findings: JSON.parse(out) as Finding[] };
  };

  /** Each stopped store gets another value. */
  const forgeOn = async (ordinal: number, key: string) => {
    const engine = await openLevelKv({
      directory: join(cluster.dataDir, "stores", `odd-store-${ordinal}`, "data", "leveldb"),
    });
    const batch = engine.batch();
    batch.put(`d${key}`, forge(`d${key}`, engine.get(`d${key}`) ?? Buffer.alloc(0), ordinal));
    await engine.write(batch);
    await engine.close();
  };

  it("keep the chosen value when no majority agrees, by the steps of the runbook @long", async () => {
    await (await cluster.start()).put("k", "right");
    const [{ regionId } = assert.fail()] = (await verify()).findings;
    await cluster.stop();
    for (const ordinal of [1, 2]) await forgeOn(ordinal, "k");
    const kv = await cluster.start();
    const rheactl = (line: string) => cluster.rheactl(line.split(" "));
    const results = async () => (await verify()).findings.map(({ result }) => result);
    assert.deepEqual(await results(), ["disputed"]);
    await rheactl("cluster --set schedulingPaused=true");
    // A new replica is a copy of the leader's, so the steps are repeated if an election came in between.
    const copiesChosenReplica = async () => {
      for (const step of [`transfer-leader ${regionId} odd-store-0`, `remove-peer ${regionId} odd-store-1`]) {
        await untilReplicated(kv);
        await rheactl(step);
      }
      await rheactl(`add-peer ${regionId} odd-store-1`);
      await untilReplicated(kv);
      const { routes, stores } = await kv.admin.regions();
      return stores.find(({ storeId }) => storeId === routes[0]?.leader?.storeId)?.name === "odd-store-0";
    };
    await until("a replica is rebuilt while the chosen store leads", copiesChosenReplica, 90_000);
    assert.deepEqual(await results(), ["replaced"]);
    await rheactl("cluster --set schedulingPaused=false");
    await until("three equal replicas", async () => (await verify()).code === 0, 60_000);
    assert.equal(String(await kv.get("k")), "right");
  });

  it("are found by rheactl verify, the odd one is replaced, and all are equal again", async () => {
    const kv = await cluster.start();
    const keys = Array.from({ length: 300 }, (_, i) => `k/${String(i).padStart(3, "0")}`);
    await Promise.all(keys.map((key) => kv.put(key, `value of ${key}`)));
    assert.deepEqual(
      (await verify()).findings.map(({ result }) => result),
      ["equal"],
    );
    await cluster.stop();
    await forgeOn(1, "k/123");

    const again = await cluster.start();
    const odd = (await again.admin.stores()).find(({ store }) => store?.name === "odd-store-1")?.store?.storeId;
    const { code, err, findings } = await verify();
    assert.equal(code, 6, err);
    assert.match(err, /replicas of 1 of 1 regions differ: region \d+: store \d+: other values than store/);
    const wrong = findings.flatMap(({ replicas }) => replicas.filter(({ state }) => state !== "equal"));
    assert.deepEqual(
      wrong.map(({ storeId, state }) => [storeId, state]),
      [[odd, "differs"]],
    );
    const pages = (cluster.running?.status().processes ?? []).map(async ({ statusAddress }) =>
      (await fetch(`http://${statusAddress}/metrics`)).text(),
    );
    assert.match((await Promise.all(pages)).join("\n"), /^rhea_store_odd_replicas_total [1-9]/m);
    await until("a new replica in the place of the odd one", async () => {
      const operations = await again.admin.operations({ includeFinished: true });
      return operations.find(
        ({ kind, state, reason }) => kind === "rebuild-peer" && state === "succeeded" && /quarantined/.test(reason),
      );
    });
    const equal = await until("three equal replicas", async () => {
      const { findings: now } = await verify();
      return now.every(({ result, replicas }) => result === "equal" && replicas.length === 3) ? now : undefined;
    });
    assert.equal(equal.length, 1);
    const values = await again.multiGet(keys);
    assert.deepEqual(
      values.map(String),
      keys.map((key) => `value of ${key}`),
    );
  });
});
