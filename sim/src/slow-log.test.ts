import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { waitFor } from "./merges/merge-context.js";
import { createSimContext } from "./world/context.js";
import { processEnvironment } from "./world/process-environment.js";
import { randomLeader } from "./world/sim-cluster.js";
import { startSmallCluster } from "./world/small-cluster.js";

const RAFT = { tickMs: 100, electionTicks: 10, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
const SLOW_MS = 800;

/** Three stores. Writes to the raft log of those in `slow` take SLOW_MS, while their key-value engines stay fast. */
async function start() {
  const slow = new Set();
  const cluster = await startSmallCluster(createSimContext(1), {
    storeCount: 3,
    raft: RAFT,
    overrides: (store, { env }) => {
      const open: typeof env.disk.open = async (path, options) => {
        const file = await env.disk.open(path, options);
        const write: typeof file.write = async (...what) => {
          if (slow.has(store) && path.endsWith(".wal")) await sleep(env.scheduler, SLOW_MS);
          return file.write(...what);
        };
        return { ...file, write };
      };
      return { env: { ...env, disk: { ...env.disk, open } } };
    },
  });
  const env = processEnvironment(cluster, "client");
  const kv = createClient({ pd: cluster.pd }, env);
  async function timed<T>(call: Promise<T>) {
    const beganMs = cluster.queue.nowMs;
    let ms = -1;
    void Promise.allSettled([call]).then(() => (ms = cluster.queue.nowMs - beganMs));
    assert.ok(await waitFor(cluster, 30_000, () => ms >= 0));
    return { ms, text: String(await call) };
  }
  const advance = (ms: number) => timed(sleep(env.scheduler, ms));
  await timed(kv.put("key", "old"));
  await advance(500);
  const leader = () => randomLeader(cluster)?.store ?? assert.fail();
  const followers = cluster.stores().filter((store) => store !== leader());
  return { cluster, slow, kv, timed, advance, leader, followers };
}

describe("a slow raft log @slow", () => {
  it("delays neither puts nor gets if only the leader has one", async () => {
    const { slow, kv, timed, leader } = await start();
    slow.add(leader());
    const [put, get] = [await timed(kv.put("key", "new")), await timed(kv.get("key"))];
    assert.equal(get.text, "new");
    assert.ok(put.ms + get.ms < SLOW_MS / 4, `${put.ms} and ${get.ms} ms`);
  });

  it("delays puts if a majority has one, but no get", async () => {
    const { slow, kv, timed, advance, leader, followers } = await start();
    slow.add(leader()).add(followers[0]);
    let isDone = false;
    const put = kv.put("key", "new").then(() => (isDone = true));
    await advance(SLOW_MS / 2);
    assert.deepEqual([(await timed(kv.get("key"))).text, isDone], ["old", false]);
    await timed(put);
  });

  it("leaves a sound replica and every acknowledged write after each power loss", async () => {
    const { cluster, slow, kv, timed, advance, leader } = await start();
    for (const value of ["first", "second"]) {
      slow.add(leader());
      await timed(kv.put("key", value));
      await advance(SLOW_MS / 2); // the engine's batch is due
      for (const store of cluster.stores()) store.crash();
      slow.clear();
      cluster.heal();
      assert.ok(await waitFor(cluster, 30_000, () => cluster.stores().every(({ engine }) => engine !== undefined)));
      assert.deepEqual(
        cluster.stores().flatMap(({ engine }) => engine?.faults()),
        [],
      );
      assert.equal((await timed(kv.get("key"))).text, value);
      await advance(2_000);
    }
    assert.deepEqual(cluster.violations, []);
  });
});
