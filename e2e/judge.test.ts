/**
 * Real processes under faults: what clients saw of a cluster that is split, moved, stopped and killed must have an
 * order, and nothing that was acknowledged may be missing. What the simulator does with thousands of seeds, once on
 * LevelDB, gRPC and real disks, while LevelDB compacts and the backup agent runs.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Admin } from "@rhea/client";
import { createRandom } from "@rhea/testkit";
import { startCounters } from "./consistency/counters.js";
import { findStrayCommands } from "./consistency/ranges.js";
import { chooseSplitKey, startWorkload } from "./consistency/workload.js";
import { startBackupAgent } from "./harness/backup-agent.js";
import { DeepCompactions, SMALL_BUFFERS } from "./harness/compactions.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { OperatedCluster, storesOf } from "./harness/local-cluster.js";
import { busiestStore, smokeManifest } from "./smoke/fixture.js";

const COUNTERS = 200;
const COUNTER_SPLITS = 120;
const CLIENTS = 24;
const STIRS = 30;
const READY_MS = 60_000;
/** Each store makes so many compactions below level 1 before the first fault. */
const COMPACTIONS = 6;

describe("clients of a cluster that is split, moved, stopped and killed", function () {
  this.timeout(600_000);
  const choose = createRandom(Number(process.env["RHEA_TEST_SEED"] ?? 1)).int;
  const fixture = new OperatedCluster({ storeFlags: SMALL_BUFFERS });
  const cleanups: (() => Promise<unknown>)[] = [];
  before(async () => {
    fixture.write(smokeManifest({ stores: 3 }));
    await fixture.start(READY_MS);
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0)) await cleanup();
  });
  after(async () => {
    await fixture.close();
  });

  const stall = async (name: string, ms: number) => {
    fixture.operator.kill(name, "SIGSTOP");
    await sleep(ms);
    fixture.operator.kill(name, "SIGCONT");
  };

  /**
   * Has the region of `key` split there, or its leader moved, and stops the leader for a moment meanwhile, as happens
   * on any busy machine: the answers to that and the clients' next calls are then due at once.
   */
  const stir = async (admin: Admin, key: string, isSplit: boolean) => {
    const { routes, stores } = await admin.regions({ timeoutMs: 5_000 });
    const route = routes.findLast(({ region }) => Buffer.from(region?.startKey ?? "").toString() < key);
    const leader = stores.find(({ storeId }) => storeId === route?.leader?.storeId);
    const regionId = route?.region?.regionId ?? 0;
    const storeId = route?.region?.peers.find((peer) => peer.storeId !== leader?.storeId)?.storeId;
    const change = isSplit
      ? admin.addOperation({ kind: "split", regionId, splitKey: key }, { timeoutMs: 5_000 })
      : admin.addOperation({ kind: "transfer-leader", regionId, storeId }, { timeoutMs: 5_000 });
    const asked = change.catch(() => undefined); // refused where the key is a boundary already
    await sleep(choose(25));
    if (leader !== undefined) await stall(leader.name, 90);
    await asked;
  };

  /** Stops the cluster, reads all that its stores were given, and starts it again. */
  const readLogs = async () => {
    const { dataDir, processes } = fixture.operator.status();
    const stores = processes.filter(({ role }) => role === "store");
    await fixture.stop();
    const found = [];
    for (const { name } of stores) found.push(await findStrayCommands(join(dataDir, "stores", name, "log")));
    await fixture.start(READY_MS);
    return found;
  };

  it("have each write applied once, by the region that has its key, where it meets a split @long", async () => {
    const admin = await fixture.admin();
    const counters = await startCounters(fixture.operator.status().pd, COUNTERS);
    for (let i = 0; i < COUNTER_SPLITS; i++) await stir(admin, counters.keyOf(choose(COUNTERS)), true);
    const { calls, wrong } = await counters.judge();
    assert.deepEqual(wrong, []);
    assert(calls > COUNTERS, `only ${calls} calls`);
    const logs = await readLogs();
    assert.deepEqual([...new Set(logs.flatMap(({ stray }) => stray))], []);
    const read = logs.map(({ commands, splits }) => `${commands} commands, ${splits} splits`).join("; ");
    assert(
      logs.some(({ commands, splits }) => commands > calls / 2 && splits > COUNTER_SPLITS / 4),
      `of ${calls} calls the logs hold ${read}`,
    );
  });

  it("get answers that one copy of the data could have given, and lose nothing", async () => {
    const admin = await fixture.admin();
    const { pd, dataDir } = fixture.operator.status();
    const stores = storesOf(fixture.operator.status()).map(({ name }) => name);
    const compactions = new DeepCompactions(stores, (name) => join(dataDir, "stores", name));
    const [status = ""] = await freeAddresses(1);
    const agent = await startBackupAgent(pd, join(dataDir, "..", "archive"), status);
    cleanups.push(() => agent.stop());
    const workload = await startWorkload(pd, choose);
    cleanups.push(() => workload.close());
    await compactions.force(await fixture.client(), COMPACTIONS);
    await agent.untilArchived();
    workload.addClients(CLIENTS);
    await workload.untilMore(500);
    for (let i = 0; i < STIRS; i++) await stir(admin, chooseSplitKey(choose, CLIENTS), i % 3 > 0);
    await stall(busiestStore(fixture.operator.status()).name, 2_500);
    await workload.untilMore(500);
    fixture.operator.kill(busiestStore(fixture.operator.status()).name, "SIGKILL");
    await workload.untilMore(500);
    await fixture.operator.ready(READY_MS);
    for (const { name } of storesOf(fixture.operator.status())) fixture.operator.kill(name, "SIGKILL");
    await workload.untilMore(1_000);
    await fixture.operator.ready(READY_MS);
    assert.deepEqual(await workload.judge(), []);
  });
});
