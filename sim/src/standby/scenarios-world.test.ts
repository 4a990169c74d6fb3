/** Single cases on two simulated clusters, without random faults. */
import assert from "node:assert/strict";
import {
  backupOnce,
  cutSource,
  decideBootstrap,
  inspectTarget,
  memoryObjectStore,
  readStandbyStatus,
  type ObjectStore,
} from "@rhea/backup";
import { RheaError, sleep } from "@rhea/common";
import { FEATURE_LEVEL, awaitsPrimaryCheck, standbyCallsOf } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { regionOf } from "../keyspaces/keyspace-cluster.js";
import { waitFor } from "../merges/merge-context.js";
import { processEnvironment } from "../world/process-environment.js";
import { readPoint } from "./contents.js";
import { copyObjects, namesIn, useBucket, useCopy } from "./drills.js";
import { Fences } from "./fences.js";
import { KEYSPACE } from "./sites.js";
import {
  wait,
  run,
  pass,
  reports,
  says,
  get,
  serves,
  agentClient,
  interceptBucket,
  start,
  switchOver,
  destroy,
  restart,
} from "./scenario-steps.js";

const FAILOVER = { isStandby: false, failoverFromEpoch: 1 };
const DRILL = { isStandby: true, isDrill: true };
const FIRST_REGION = { start: "", end: "\0" };

describe("a simulated primary with a standby", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("starts closed until it has read the bucket, or is forced open", async () => {
    const { a, b, follow } = await start();
    await follow();
    a.agents.failureRatio = 2;
    restart(a);
    await says(a, /closed since its start.*--force-open/);
    assert.equal(await serves(a), false);
    await assert.rejects(run(a, a.client.getTimestamp({ timeoutMs: 300 })), /has a standby, and is closed/);
    assert.ok(awaitsPrimaryCheck(await run(a, a.admin.clusterInfo())));
    assert.ok(!awaitsPrimaryCheck(await run(b, b.admin.clusterInfo())));
    await assert.rejects(run(a, inspectTarget(agentClient(a), { kind: "cluster" })), /has a standby, and is closed/);
    await run(a, standbyCallsOf(agentClient(a)).confirmPrimary(false, {}));
    assert.equal(await serves(a), true);
  });

  it("does not open on a read of the bucket from before the failover", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    let reads = 0;
    interceptBucket(a, {
      list: (prefix, ...rest) => ((reads += Number(prefix === "sites/")), store.list(prefix, ...rest)),
    });
    a.agents.overrides = { ...a.agents.overrides, intervalMs: 5_000 };
    a.agents.restart();
    await pass(a, 3_000);
    for (const each of a.stores()) each.crash();
    const before = reads;
    await wait(a, () => reads > before);
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    for (const each of a.stores()) each.start();
    while (a.agents.status?.reason !== "Superseded") assert.equal(await serves(a), false);
  });

  it("stays closed if it returns to an empty location", async () => {
    const { a, follow } = await start();
    await follow();
    a.agents.stop();
    restart(a);
    interceptBucket(a, { ...memoryObjectStore(), location: a.repository.store.location });
    a.agents.restart();
    await pass(a, 10_000);
    assert.equal(await serves(a), false);
    assert.match(a.agents.status?.message ?? "", /--force-open/);
  });

  it("issues no timestamps if its PD returns long before its stores", async () => {
    const { a, follow } = await start();
    await follow();
    destroy(a);
    for (const member of a.members) member.start();
    await assert.rejects(run(a, a.client.getTimestamp({ timeoutMs: 15_000 })), /until a store/);
  });

  it("stays closed while the bucket is too full to show a failover, and is then fenced", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    let isFull = true;
    for (const site of [a, b])
      interceptBucket(site, {
        put: (name, body) => (isFull ? Promise.reject(new RheaError("DISK_FULL", "full")) : store.put(name, body)),
      });
    destroy(a);
    b.agents.restart(FAILOVER);
    await wait(b, () => b.agents.status?.role === "Primary");
    restart(a);
    a.agents.restart();
    await pass(a, 6_000);
    assert.equal(await serves(a), false);
    isFull = false;
    while (a.agents.status?.reason !== "Superseded") assert.equal(await serves(a), false);
  });

  it("is fenced by a failover during which the location was empty, once that is back @long", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    destroy(a);
    interceptBucket(b, { ...memoryObjectStore(), location: store.location });
    b.agents.restart(FAILOVER);
    await says(b, /keep that cluster stopped/);
    interceptBucket(b, store);
    b.agents.restart(FAILOVER);
    await says(b, /^the primary of epoch 2$/);
    restart(a);
    a.agents.restart();
    await reports(a, "Superseded");
  });

  it("needs no agent for a rolling restart, nor for any start once the standby is retired", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    a.agents.stop();
    for (const each of [...a.members, ...a.stores()]) {
      each.crash();
      each.start();
      await pass(a, 2_500);
    }
    assert.equal(await serves(a), true);
    destroy(b);
    for (const name of await namesIn(store, "sites/2/")) await store.delete(name);
    a.agents.restart();
    await pass(a, 2_000);
    a.agents.stop();
    restart(a);
    await pass(a, 3_000);
    assert.equal(await serves(a), true);
  });

  it("opens again if its agent is stopped in a switchover, and says that it is closed if that is killed", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.restart({ isStandby: false });
    a.agents.restart({ isStandby: true });
    const untilClosed = async () => {
      for (let ms = 0; a.agents.status?.role !== "Demoting"; ms++) {
        assert.ok(ms < 5_000, JSON.stringify(a.agents.status));
        await pass(a, 1);
      }
      b.agents.stop();
      await pass(a, 500);
    };
    await untilClosed();
    a.agents.stop();
    const status = await run(a, readStandbyStatus(agentClient(a), processEnvironment(a, "status").clock));
    assert.match(status?.message ?? "", /^closed/);
    for (const { agents } of [a, b]) agents.restart();
    await untilClosed();
    await run(a, a.agents.shutDown());
    assert.equal(await serves(a), true);
  });

  it("follows after a failover although its restore is unfinished, and archives none of that", async () => {
    const { a, b, follow } = await start();
    await follow();
    await run(a, a.admin.beginRestore("point"));
    b.agents.restart(FAILOVER);
    await reports(a, "Superseded");
    a.agents.restart({ isStandby: true });
    await reports(a, "Following");
    assert.equal(a.agents.status?.divergedPoint, undefined);
  });

  it("refuses to be drilled, even if its standby asks to take over", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.restart({ isStandby: false });
    a.agents.restart(DRILL);
    await says(a, /--drill is for a standby/);
    await pass(a, 3_000);
    assert.equal(await serves(a), true);
  });

  it("is not fenced by a failover in a copy of the bucket, unless that is repeated here", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    await useCopy(b, store.location);
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    useBucket(b);
    b.agents.restart();
    await says(b, /epoch 2 began in another location/);
    await pass(a, 1_000);
    assert.deepEqual([await serves(a), await namesIn(store, "heads/2-")], [true, []]);
    b.agents.restart({ isStandby: false, failoverFromEpoch: 2 });
    await reports(a, "Superseded");
  });

  it("is not fenced if that copy is synced back", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    const copy = await useCopy(b);
    b.agents.restart();
    await pass(b, 1_000);
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    await copyObjects(copy, store);
    await says(a, /cluster 2 has failed over in another location/);
    assert.equal(await serves(a), true);
  });

  it("is not fenced by a failover without the bucket that is reverted @long", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.failureRatio = 2;
    b.agents.restart(FAILOVER);
    await wait(b, () => b.agents.status?.role === "Primary");
    await run(b, b.client.put("k01", "drill"));
    b.agents.restart({ isStandby: true });
    b.agents.failureRatio = 0;
    await reports(b, "Following");
    assert.equal(a.agents.status?.epoch, 1);
    await switchOver(a, b);
    assert.equal(await get(b, "k01"), "first");
  });
});

describe("a simulated standby", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("is never backed up in a drill, nor promoted with its writes", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    b.agents.restart(DRILL);
    await reports(b, "Drill");
    const published = await namesIn(store, "sites/");
    await run(b, b.client.put("k01", "drill"));
    await assert.rejects(run(b, cutSource({ admin: b.admin, env: processEnvironment(b, "cuts") }).take()), /drill/);
    await run(a, a.client.put("k02", "later"));
    await pass(a, 1_000);
    assert.deepEqual(await namesIn(store, "sites/"), published);
    destroy(a);
    b.agents.failureRatio = 2;
    b.agents.restart(FAILOVER);
    await says(b, /cannot be promoted/);
    assert.equal(await serves(b), false);
    b.agents.failureRatio = 0;
    await reports(b, "Serving");
    assert.deepEqual([await get(b, "k01"), await get(b, "k02")], ["first", "later"]);
  });

  it("is not opened for a drill again by an agent that has been replaced", async () => {
    const { b, follow } = await start();
    await follow();
    b.agents.restart(DRILL);
    await reports(b, "Drill");
    const old = b.agents.startAnother({ isStandby: true });
    await reports(b, "Following");
    const fences = new Fences(b);
    assert.equal(await waitFor(b, 3_000, () => fences.findOpenKey() !== undefined), false);
    assert.match(old?.status().standby?.message ?? "", /agent that started later has asked for another role/);
    assert.equal(old?.status().standby?.isAgentReplaced, true);
  });

  it("stops asking for a reverted switchover although the replaced agent runs on", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.restart({ isStandby: false });
    await reports(b, "WaitingForPrimary");
    b.agents.startAnother({ isStandby: true });
    await reports(b, "Following");
    await pass(b, 1_000);
    const published = await namesIn(a.repository.store, "sites/2/");
    a.agents.restart({ isStandby: true });
    await pass(a, 3_000);
    assert.deepEqual([a.agents.status?.epoch, await namesIn(a.repository.store, "sites/2/")], [1, published]);
  });

  it("copies and follows a bucket whose large objects arrive late", async () => {
    const { a, b, store } = await start();
    const seenMs = new Map<string, number>();
    const hasArrived = (name: string) => {
      if (!seenMs.has(name)) seenMs.set(name, b.queue.nowMs);
      return !name.startsWith("data/") || b.queue.nowMs > seenMs.get(name)! + 1_500;
    };
    interceptBucket(a, { put: (name, body) => store.put(name, body).finally(() => hasArrived(name)) });
    interceptBucket(b, { get: async (name) => (hasArrived(name) ? store.get(name) : undefined) });
    a.agents.restart();
    b.agents.restart({ isStandby: true });
    const points = new Set<string | undefined>();
    for (let round = 0; round < 16; round++) {
      await run(a, a.client.put("k02", Buffer.from(Array.from({ length: 80_000 }, () => a.random.int(256)))));
      await pass(a, 500);
      points.add(b.agents.status?.appliedPoint);
      if (round >= 8) assert.equal(b.agents.status?.reason, "Following", b.agents.status?.message);
    }
    assert.ok(points.size > 6, [...points].join());
  });

  it("fails over with the given margins, to a segment that the primary has not announced", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    const { end } = await run(a, a.client.getSequence("ids", 1));
    interceptBucket(a, {
      put: (name, body) => (name.startsWith("sites/") ? new Promise(() => undefined) : store.put(name, body)),
    });
    a.agents.restart();
    await run(a, a.client.put("k01", "second"));
    await pass(a, 2_000);
    destroy(a);
    b.agents.overrides = { ...b.agents.overrides, sequenceMargin: 77 };
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    assert.deepEqual([await get(b, "k01"), (await run(b, b.client.getSequence("ids", 1))).start], ["second", end + 77]);
  });

  it("refuses to fail over without the key of the primary's record", async () => {
    const { a, b, follow } = await start();
    await follow();
    await switchOver(a, b);
    await reports(a, "Following");
    const { codec } = a.repository;
    const noKey = new RheaError("INVALID_CONFIG", "no key", { details: { summary: "key 7 is missing" } });
    const decode: typeof codec.decode = (name, stored) =>
      name.startsWith("sites/2/") ? Promise.reject(noKey) : codec.decode(name, stored);
    a.agents.overrides = { repository: { ...a.repository, codec: { ...codec, decode } } };
    destroy(b);
    a.agents.restart({ isStandby: false, failoverFromEpoch: 2 });
    await says(a, /key 7 is missing/);
    assert.equal(a.agents.status?.role, "Standby");
  });

  it("skips a scheduled base", async () => {
    const { a, b, store, follow, newBase } = await start();
    const read: string[] = [];
    interceptBucket(b, { get: (name) => store.get(name).finally(() => read.push(name)) });
    await follow();
    const before = await namesIn(store, "data/");
    await newBase();
    await run(a, a.client.put("k01", "second"));
    await switchOver(a, b);
    const ofBase = (await namesIn(store, "data/1-")).filter((name) => !before.includes(name));
    assert.ok(ofBase.length > 0 && before.some((name) => read.includes(name)));
    assert.deepEqual(
      ofBase.filter((name) => read.includes(name)),
      [],
    );
    assert.equal(await get(b, "k01"), "second");
  });

  it("takes over at once if the final point begins a new chain", async () => {
    const { a, b, follow } = await start();
    await follow();
    const source = cutSource({ admin: a.admin, env: processEnvironment(a, "cuts") });
    // To the agent, all stores have restarted since the fences closed.
    const take = async () => ({
      ...(await source.take()),
      ...(a.agents.status?.role === "Demoting" && { storeBoots: ["new"] }),
    });
    a.agents.overrides = { ...a.agents.overrides, cuts: { take } };
    await switchOver(a, b);
    assert.equal(a.counts["failedSwitchover"], undefined);
  });

  it("compares all rows again after a forced recovery", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.stop();
    const client = agentClient(b);
    const calls = standbyCallsOf(client);
    const [fence] = await run(b, calls.fences(FIRST_REGION, {}));
    // A recovery may lose rows, and ends with a raise.
    await run(b, calls.mirror([{ kind: "delete", key: "dk01" }], { generation: fence!.generation, revision: 0 }, {}));
    await run(b, client.raiseCounters({ revision: 1e9, sequenceMargin: 5, keyspaceMargin: 5 }));
    await switchOver(a, b);
    assert.equal(await get(b, "k01"), "first");
  });

  it("moves a replica of a fenced keyspace", async () => {
    const { a, b, follow } = await start();
    await follow();
    const site = b.stores().length > 3 ? b : a;
    if (site === a) await switchOver(a, b);
    await run(site, site.admin.setClusterConfig({ schedulingPaused: true }));
    await pass(site, 500);
    const { regionId } = regionOf(site, KEYSPACE)!;
    const peers = () => regionOf(site, KEYSPACE)?.descriptor.peers.map(({ storeId }) => storeId) ?? [];
    const { storeId } = site.stores().find((store) => !peers().includes(store.storeId))!;
    await run(site, site.admin.addOperation({ kind: "replace-peer", regionId, fromStoreId: peers()[0]!, storeId }));
    await wait(site, () => peers().length === 3 && peers().includes(storeId));
  });

  it("fails over without the bucket @long", async () => {
    const { a, b, follow } = await start();
    await follow();
    destroy(a);
    await pass(b, 500);
    const applied = b.agents.status?.appliedPoint;
    b.agents.failureRatio = 2;
    b.agents.restart(FAILOVER);
    await wait(b, () => b.agents.status?.role === "Primary");
    assert.equal(b.agents.status?.promotedFromPoint, applied);
    assert.equal(await get(b, "k01"), "first");
  });

  it("refuses to fail over with another location, and gives up no point for a failed request @long", async () => {
    const { a, b, store, follow } = await start();
    await follow();
    b.agents.stop();
    await run(a, a.client.put("k01", "second"));
    await pass(a, 1_000);
    destroy(a);
    interceptBucket(b, { ...memoryObjectStore(), location: "elsewhere" });
    b.agents.restart(FAILOVER);
    await says(b, /not the location that the standby has followed/);
    // For longer than a failover waits for an unreachable bucket.
    const endMs = b.queue.nowMs + 32_000;
    const fails = (name: string) => name.startsWith("manifests/") && b.queue.nowMs < endMs;
    interceptBucket(b, {
      get: (name) => (fails(name) ? Promise.reject(new RheaError("UNAVAILABLE", "slow down")) : store.get(name)),
    });
    b.agents.restart(FAILOVER);
    await reports(b, "Serving");
    assert.equal(await get(b, "k01"), "second");
  });

  it("refuses to fail over once a cluster that was restored from the primary archives there", async () => {
    const { a, b, follow } = await start();
    const { repository } = a;
    await follow();
    a.agents.stop();
    await pass(a, 10_000);
    const { id } = await readPoint(repository, {});
    const env = processEnvironment(a, "restored");
    const source = cutSource({ admin: a.admin, env });
    // The same data under a new ID is what a restore leaves.
    const take = async () => ({ ...(await source.take()), clusterId: 3, restoredFrom: id });
    const readMetadata = async () => ({ timeMs: 1, featureLevel: FEATURE_LEVEL, config: {}, timestamp: "1" });
    await run(a, backupOnce({ repository, env, cuts: { take }, readMetadata }));
    b.agents.restart(FAILOVER);
    await says(b, /cluster 3 was restored from the primary/);
    assert.equal(new Fences(b).findOpenKey(), undefined);
  });

  it("is not promoted during its first copy @long", async () => {
    const { a, b } = await start();
    a.agents.restart();
    b.agents.restart({ isStandby: true });
    while (b.counts["step Standby CMD_MIRROR"] === undefined) await pass(b, 1);
    destroy(a);
    b.agents.failureRatio = 2;
    b.agents.restart(FAILOVER);
    await says(b, /first copy is unfinished/);
    assert.equal(new Fences(b).findOpenKey(), undefined);
    b.agents.failureRatio = 0;
    await reports(b, "Serving");
    assert.equal(await get(b, "k01"), "first");
  });

  it("refuses a primary of a higher feature level, and changes nothing", async () => {
    const { a, b, store } = await start();
    a.agents.overrides = {
      readMetadata: async () => ({ timeMs: 1, featureLevel: FEATURE_LEVEL + 1, config: {}, timestamp: "1" }),
    };
    a.agents.restart();
    b.agents.restart({ isStandby: true });
    await says(b, /upgrade the standby/);
    assert.equal(b.agents.status?.role, undefined);
    assert.deepEqual(await namesIn(store, "sites/"), []);
    assert.equal(await get(b, "k01"), undefined);
  });

  it("stalls at a damaged object with the cause, until the next base", async () => {
    const { a, b, store, follow, newBase } = await start();
    await follow();
    b.agents.stop();
    await run(a, a.client.put("k01", "second"));
    await pass(a, 1_000);
    await store.put((await namesIn(store, "manifests/")).at(-1)!, Buffer.from("damaged"));
    b.agents.restart();
    await says(b, /damaged/);
    assert.equal(b.agents.status?.reason, "Failed");
    await newBase();
    await reports(b, "Following");
    await switchOver(a, b);
    assert.equal(await get(b, "k01"), "second");
  });

  it("switches there and back on a write-once bucket", async () => {
    const { a, b, store, follow } = await start();
    const refuse = () => Promise.reject(new RheaError("PERMISSION_DENIED", "the object is locked"));
    const put: ObjectStore["put"] = async (name, body) => ((await store.get(name)) ? refuse() : store.put(name, body));
    for (const site of [a, b]) interceptBucket(site, { put, delete: refuse });
    await follow();
    await switchOver(a, b);
    await run(b, b.client.put("k01", "second"));
    await switchOver(b, a);
    assert.equal(await get(a, "k01"), "second");
  });

  it("does not bring back a key that expired just before the switchover", async () => {
    const { a, b, follow } = await start();
    await follow();
    b.agents.stop();
    const keys = Array.from({ length: 40 }, (_, i) => `k02/${i}`);
    await run(a, Promise.all(keys.map((key, i) => a.client.put(key, "v", { ttlMs: 4_000 + 50 * i }))));
    await pass(a, 700);
    a.agents.stop();
    await pass(a, 3_000);
    // The newest point is three seconds old, so the copies last that much longer.
    b.agents.restart({ isStandby: false });
    await pass(a, 800);
    a.agents.restart({ isStandby: true });
    let expired: string[] = [];
    const note = (values: readonly unknown[]) => (expired = keys.filter((_, i) => values[i] === undefined));
    await wait(b, () => {
      void Promise.allSettled([a.client.multiGet(keys).then(note)]);
      return b.agents.status?.reason === "Serving";
    });
    assert.ok(expired.length > 0);
    assert.deepEqual((await run(b, b.client.multiGet(expired))).filter(Boolean), []);
  });

  it("reads the same rows from all regions at once as page by page", async () => {
    const { a } = await start();
    const keys = ["a", "k01", "z"].flatMap((prefix) => [1, 2, 3].map((number) => `${prefix}${number}`));
    for (const key of keys) await run(a, a.client.put(key, Buffer.alloc(510_000, key)));
    const calls = standbyCallsOf(agentClient(a));
    const range = { start: "a2", end: "" };
    const paged = async () => {
      const rows = [];
      for await (const page of calls.rows("d", range, {})) rows.push(...page);
      return rows;
    };
    const all = await run(a, calls.allRows("d", range, {}));
    assert.deepEqual(
      all.map(({ key }) => key.slice(1)),
      [...keys.slice(1), "k01"].sort(),
    );
    assert.deepEqual(all, await run(a, paged()));
  });

  it("keeps a late agent from opening the former primary's gate", async () => {
    const { a, b, follow } = await start();
    await follow();
    const calls = standbyCallsOf(agentClient(a));
    const [fence] = await run(a, calls.fences(FIRST_REGION, {}));
    await switchOver(a, b);
    await assert.rejects(run(a, calls.openGate(fence!.generation, {})), { code: "OPERATION_REFUSED" });
    await assert.rejects(run(a, a.client.getTimestamp({ timeoutMs: 300 })), /is a standby/);
  });

  it("is restored by default once promoted, even if its clock is behind", async () => {
    const { a, b, follow } = await start(-300_000);
    await follow();
    await switchOver(a, b);
    await reports(a, "Following");
    assert.equal((await readPoint(a.repository, {})).clusterId, b.clusterId);
  });

  it("is restored only for times at which it was the primary, and blocks a bootstrap under the old name", async () => {
    const { a, b, follow } = await start();
    const { repository } = a;
    const { clock, scheduler } = processEnvironment(a, "restore");
    await follow();
    const beforeMs = clock.wallMs();
    await switchOver(a, b);
    destroy(a);
    await run(b, b.client.put("k01", "second"));
    await pass(b, 1_500);
    const afterMs = clock.wallMs();
    const dependencies = { repository, nowMs: () => clock.wallMs(), sleep: () => sleep(scheduler, 1_000), notify() {} };
    const bootstrap = decideBootstrap(dependencies, { mode: "if-exists", selector: { clusterName: "a" } });
    await assert.rejects(run(b, bootstrap), /a primary and its standby/);
    const pinned = { mode: "if-exists", selector: { clusterName: "a", clusterId: 1 } } as const;
    await assert.rejects(run(b, decideBootstrap(dependencies, pinned)), /--supersede-cluster=2/);
    await assert.rejects(run(b, decideBootstrap(dependencies, { ...pinned, supersedeClusterId: 2 })), /still archives/);
    const valueAt = async (atMs: number) => (await readPoint(repository, { atMs })).contents.get("k01");
    assert.deepEqual([await valueAt(beforeMs), await valueAt(afterMs)], ["first", "second"]);
  });
});
