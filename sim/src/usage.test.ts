/** Real stores, PD and clients in virtual time: what users store, by PD's account and by `usage`. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import * as fc from "fast-check";
import { finishCall } from "./merges/merge-context.js";
import { ADMIN_FAULTS } from "./world/admin-faults.js";
import { createSimContext } from "./world/context.js";
import { processEnvironment } from "./world/process-environment.js";
import { restartAll } from "./world/sim-cluster.js";
import { startSmallCluster } from "./world/small-cluster.js";

const RAFT = { tickMs: 50, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
const MIB = 2 ** 20;
const user = (name: string, ...prefixes: string[]) => ({
  name,
  grants: [
    ...prefixes.map((prefix) => ({ prefix, allKeys: prefix === "", access: "write" })),
    { prefix: "", allKeys: true, access: "read" },
  ],
});

async function startSimulation(storeCount = 4) {
  const context = createSimContext((await fc.sample(fc.noBias(fc.nat()), { numRuns: 1 }))[0]!);
  const settings = { replicas: Math.min(storeCount, 3) };
  const cluster = await startSmallCluster(context, { storeCount, settings, raft: RAFT, limitMs: 60_000 });
  const client = createClient({ pd: cluster.pd, timeoutMs: 50_000 }, processEnvironment(cluster, "c"));
  const finish = <T>(call: Promise<T>) => finishCall(cluster, 60_000, call);
  /** The sizes of the values that exist. */
  const model = new Map<string, number>();
  const salt = cluster.random.int(1e6);
  const put = async (prefix: string, count: number, bytes: number, options = {}) => {
    const keys = Array.from({ length: count }, (_, n) => `${prefix}${n}-${salt}`);
    for (const key of keys) model.set(key, bytes);
    for (let at = 0; at < count; at += 500)
      await finish(
        client.putAll(
          keys.slice(at, at + 500).map((key) => ({ key, value: Buffer.alloc(bytes) })),
          options,
        ),
      );
  };
  const forget = (prefix: string) => [...model.keys()].filter((key) => key.startsWith(prefix) && model.delete(key));
  const truth = (...prefixes: string[]) => {
    const rows = [...model].filter(([key]) => prefixes.some((prefix) => key.startsWith(prefix)));
    return { keys: rows.length, bytes: rows.reduce((sum, [key, bytes]) => sum + key.length + bytes, 0) };
  };
  const split = async (...splitKey: string[]) => {
    const { routes } = await finish(cluster.admin.regions({ startKey: splitKey[0]!, limit: 1 }));
    const before = await regionCount();
    await finish(cluster.admin.addOperation({ kind: "split", regionId: routes[0]!.region!.regionId, splitKey }));
    await cluster.until("no split", async () => ((await regionCount()) === before + splitKey.length ? "" : "waiting"));
  };
  const regionCount = async () => (await finish(cluster.admin.regions())).routes.length;
  const end = async () => {
    const { failure } = await cluster.end({ operations: 0, completed: 0, close: () => client.close() });
    assert.equal(failure, undefined);
  };
  return { ...cluster, client, finish, put, forget, truth, split, regionCount, end };
}

describe("what users store @slow", function () {
  this.timeout(120_000);

  it("is exact for small users after overwrites, splits, moves, merges, expiry, range deletions and restarts", async () => {
    const sim = await startSimulation();
    const { admin, client, finish, put } = sim;
    const users = { ada: ["a/"], bob: ["b/", "b/inner/", "c/"], inner: ["b/inner/"], nobody: [], root: [""] };
    const untilExact = (after: string) =>
      sim.until(`wrong usage after ${after}`, async () => {
        const wanted = Object.entries(users).map(([name, own]) => ({ name, ...sim.truth(...own), isPartial: false }));
        const found = (await finish(admin.userUsage())).map(({ name, keys, bytes, isPartial }) => ({
          name,
          keys,
          bytes,
          isPartial,
        }));
        return JSON.stringify(found) === JSON.stringify(wanted) ? "" : JSON.stringify({ found, wanted });
      });
    await put("a/", 700, 100);
    await finish(
      admin.setClusterConfig({ users: { list: Object.entries(users).map(([name, own]) => user(name, ...own)) } }),
    );
    await untilExact("the users were added");
    for (const prefix of ["b/", "b/inner/", "b/other/", "c/", "d"]) await put(prefix, 300, 1_000);
    await put("a/", 300, 5);
    await put("a/large", 1, 300_000);
    await untilExact("overwrites");
    await sim.split("a/5", "b/inner/2", "c/");
    await put("b/inner/", 400, 10);
    await untilExact("a split");
    for (const fault of ["move", "transfer", "merge"] as const) {
      ADMIN_FAULTS[fault](sim);
      await put(`a/${fault}`, 10, 10);
      await sim.queue.runUntil(sim.queue.nowMs + 5_000);
      await untilExact(fault);
    }
    await put("c/brief", 50, 100, { ttlMs: 2_000 });
    sim.forget("c/brief");
    await sim.queue.runUntil(sim.queue.nowMs + 3_000);
    await untilExact("expiry");
    await put("a/many", 3_000, 1);
    for (const prefix of ["a/many", "b/inner/1"]) {
      await finish(client.deleteRange({ prefix }));
      sim.forget(prefix);
      await untilExact("deleteRange");
    }
    restartAll(sim);
    await put("b/", 10, 1);
    await untilExact("a restart");
    await sim.end();
  });

  it("is within 1 MiB at 10 MiB, where the sample alone is not, and never falls while regions split or move", async () => {
    const sim = await startSimulation();
    const { admin, finish } = sim;
    const names = ["a", "b", "c"];
    await finish(
      admin.setClusterConfig({
        users: { list: names.map((name) => ({ ...user(name, `${name}/`), quotaBytes: 12 * MIB })) },
      }),
    );
    const worstError = async () => {
      const usage = await finish(admin.userUsage());
      assert.deepEqual(
        usage.filter(({ isOverQuota }) => isOverQuota),
        [],
      );
      return Math.max(...usage.map(({ name, bytes }) => Math.abs(bytes - sim.truth(`${name}/`).bytes)));
    };
    for (const name of names) await sim.put(`${name}/`, 2_500, 4_096);
    await sim.until("no exact count", async () => ((await worstError()) < MIB / 16 ? "" : "waiting"));
    const splitting = sim.split("a/2", "b/", "c/7");
    await splitting;
    ADMIN_FAULTS.transfer(sim);
    for (let step = 0; step < 50; step++) {
      assert.ok((await worstError()) < MIB);
      await sim.queue.runUntil(sim.queue.nowMs + 100);
    }
    await sim.end();
  });

  it("includes keys that were chosen to evade the sample, also in a large prefix @long", async () => {
    const sim = await startSimulation(1);
    await sim.finish(sim.admin.setClusterConfig({ users: { list: [{ ...user("a", "a/"), quotaBytes: 200 * MIB }] } }));
    await sim.put("a/", 2_600, 60_000);
    const sampled = () => [...sim.stores()[0]!.engine!.internals()][0]!.context.sample;
    const value = Buffer.alloc(60_000);
    for (let [n, hidden] = [0, 0]; hidden < 1_500; n++) {
      await sim.finish(sim.client.put(`a/x${n}`, value));
      if (sampled().bytesOf(`da/x${n}`) === 0) hidden++;
      else await sim.finish(sim.client.delete(`a/x${n}`));
    }
    await sim.queue.runUntil(sim.queue.nowMs + 600_000);
    assert.equal((await sim.finish(sim.admin.userUsage()))[0]?.isOverQuota, true);
    await sim.end();
  }).timeout(600_000);

  it("is added up for 1,000 users", async () => {
    const sim = await startSimulation(1);
    const names = Array.from({ length: 1_000 }, (_, n) => `app.team-${n}`);
    const list = names.map((name) => ({
      ...user(name, `${name}/`),
      sharedQuota: { prefix: `${name}/`, bytes: 1_000 },
    }));
    await sim.finish(sim.admin.setClusterConfig({ users: { list } }));
    await sim.finish(
      sim.client.putAll(names.map((name, n) => ({ key: `${name}/k`, value: Buffer.alloc(n < 3 ? 2_000 : 10) }))),
    );
    await sim.until("wrong usage", async () => {
      const usage = await sim.finish(sim.admin.userUsage());
      const found = [
        usage.filter(({ keys }) => keys === 1).length,
        usage.filter(({ isOverQuota }) => isOverQuota).length,
      ];
      return found.join() === "1000,3" ? "" : found.join();
    });
    await sim.end();
  });
});

describe("usage by prefix @slow", function () {
  this.timeout(120_000);
  const shown = ({ prefix, keys, bytes }: { prefix: Buffer; keys: number; bytes: number }) => ({
    prefix: String(prefix),
    keys,
    bytes,
  });

  it("counts each level across regions, without expired or deleted keys", async () => {
    const sim = await startSimulation(1);
    const { client, finish, put, truth } = sim;
    for (const prefix of ["a/", "a/x/", "a/x/deep/", "a/y/", "b::c::", "top", "gone/"]) await put(prefix, 1_500, 20);
    await put("brief/", 10, 1, { ttlMs: 100 });
    await sim.split("a/x/5", "a/y/");
    await finish(client.deleteRange({ prefix: "gone/" }));
    await sim.queue.runUntil(sim.queue.nowMs + 200);
    for (const prefix of ["gone/", "brief/"]) sim.forget(prefix);
    for (const [options, prefixes] of [
      [{}, ["", "a/"]],
      [{ depth: 0 }, [""]],
      [{ depth: 2, exact: true }, ["", "a/", "a/x/", "a/y/"]],
      [{ prefix: "a/", depth: 5 }, ["a/", "a/x/", "a/x/deep/", "a/y/"]],
      [{ delimiter: "::", depth: 2 }, ["", "b::", "b::c::"]],
      [{ prefix: "nothing" }, ["nothing"]],
    ] as const) {
      const { entries, isComplete } = await finish(client.usage(options));
      assert.deepEqual(
        entries.map(shown),
        prefixes.map((prefix) => ({ prefix, ...truth(prefix) })),
      );
      assert.deepEqual([isComplete, entries.some(({ isEstimate }) => isEstimate)], [true, false]);
    }
    await assert.rejects(client.usage({ delimiter: "" }), /delimiter is empty/);
    await sim.end();
  });

  it("counts locks and sequences among many keys, as a quota does", async () => {
    const sim = await startSimulation(1);
    const { admin, client, finish } = sim;
    await finish(admin.setClusterConfig({ users: { list: [user("ada", "a/")] } }));
    await sim.put("a/", 3_000, 2_000);
    const names = Array.from({ length: 90 }, (_, n) => `a/${n}`);
    await finish(Promise.all(names.map((name) => client.lock(name, { leaseMs: 3_600_000 }).tryLock())));
    await finish(Promise.all(names.map((name) => client.getSequence(name, 1))));
    const [{ keys, bytes } = assert.fail()] = (await finish(client.usage({ prefix: "a/" }))).entries;
    assert.equal(keys, 3_180);
    await sim.until("the quota's usage differs", async () => {
      const [usage] = await finish(admin.userUsage());
      return usage?.keys === keys && Math.abs(usage.bytes - bytes) < 1_000 ? "" : JSON.stringify({ usage, bytes });
    });
    await sim.end();
  });

  it("estimates a prefix that is too large to count, and still counts its small neighbours", async () => {
    const sim = await startSimulation(1);
    await sim.put("big/", 2_200, 60_000);
    for (const prefix of ["a/", "billing/"]) await sim.put(prefix, 100, 1_000);
    const { entries, isComplete } = await sim.finish(sim.client.usage());
    assert.deepEqual(
      entries.map(({ prefix, isEstimate }) => `${String(prefix)} ${isEstimate}`),
      [" true", "a/ false", "big/ true", "billing/ false"],
    );
    assert.deepEqual([isComplete, shown(entries[3]!)], [true, { prefix: "billing/", ...sim.truth("billing/") }]);
    assert.ok(Math.abs(entries[2]!.bytes / sim.truth("big/").bytes - 1) < 0.12);
    await sim.end();
  });
});
