/**
 * Restores of a whole cluster that are killed, while stores, leaders and PD fail, regions move and replicas diverge.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { ChainWriter, applyRestore, cutSource, inspectTarget, planRestore } from "@rhea/backup";
import { memoryObjectStore, memoryScratch, objectCodec, resolvePoint, type Repository } from "@rhea/backup";
import { createClient, type RheaClient } from "@rhea/client";
import { RheaError, deferred, sleep } from "@rhea/common";
import { ROW } from "@rhea/etcd";
import { KEYSPACE_LOAD_LIMITS, KeyspaceState, ROW_KINDS, keyspaceRange, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { finishCall, regionsOf, splitAt } from "../merges/merge-context.js";
import { createSimContext } from "../world/context.js";
import { compareReplicas, isConverged } from "../world/invariants.js";
import { processEnvironment } from "../world/process-environment.js";
import { mayTakeDown, powerFailure, randomLeader } from "../world/sim-cluster.js";
import type { SimStore } from "../world/sim-store.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";

/** The log is short, so a store that was down needs snapshots. */
const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 8 };
/** The large one has more keys than a load keeps in flight, so a rerun skips some. */
const KEYSPACES = { large: 9_000, small: 20 };
const PHASES = ["restoring keys", "restoring 2 keyspaces", "comparing replicas"];
const KILLS = 8;
/** A comparison at a crashed store can take its whole timeout, because the simulated network sends no pings. */
const LIMIT_MS = 2_000_000;

type OnProgress = (label: string, done: number, kill: (withinMs?: number) => void) => void;

/** Of the native keys, and of the keyspaces' keys with their revisions. */
async function digestOf(cluster: SmallCluster, client: RheaClient): Promise<string> {
  const hash = createHash("sha256");
  for await (const { key, value, ttlMs } of client.iterator())
    hash.update(`${String(key)}=${String(value)},${!ttlMs};`);
  for (const name of await client.admin.keyspaces.names()) {
    const info = await client.admin.keyspaces.describe(name);
    if (info === undefined) continue;
    const leader = cluster.stores().find(({ storeId }) => storeId === info.leaderStoreId);
    const rows = leader!.engine!.keyspaces.all.replicaOf(name)!.group.rows.scan(ROW.version);
    hash.update(`${name},${info.state},${info.keys};`);
    for (let slice = await rows.next(); slice.length > 0; slice = await rows.next())
      for (const { value } of slice) hash.update(value);
    await rows.close();
  }
  return hash.digest("hex");
}

async function createKeyspace({ admin: { keyspaces } }: RheaClient, name: string, count: number): Promise<void> {
  const created = await keyspaces.create(name, { forLoading: true });
  const keys = Array.from({ length: count }, (_, at) => {
    const key = Buffer.from(`${name}/${(at * 7_919) % count}`);
    return toBytes(KeyValue, { key, value: key, createRevision: 2, modRevision: 2 + at, version: 1 });
  });
  for (let at = 0; at < count; at += 1_000) await keyspaces.load(created, { keys: keys.slice(at, at + 1_000) });
  await keyspaces.open(created, 2 + count);
}

/** Archives a base, and an increment that changes every kind of row. Returns both points and a watch position. */
async function archive(repository: Repository) {
  const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
  for (const key of ["k2", "k4", "k6", "k8"]) assert.ok(await splitAt(cluster, key));
  const env = processEnvironment(cluster, "c");
  const client = createClient({ pd: cluster.pd }, env);
  const writer = new ChainWriter({ repository, cuts: cutSource({ admin: client.admin, env }), env });
  const point = async () => {
    await writer.round();
    return { id: (await resolvePoint(repository)).id, digest: await digestOf(cluster, client) };
  };
  const entries = (count: number, value: string) =>
    Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value }));
  const write = async () => {
    await client.putAll(entries(3_000, "old"));
    for (const [name, count] of Object.entries(KEYSPACES)) await createKeyspace(client, name, count);
    const earlier = await point();
    await client.putAll(entries(500, "new"), { ttlMs: 1e9 });
    await client.deleteRange({ prefix: "k5" });
    await client.admin.keyspaces.delete((await client.admin.keyspaces.describe("large"))!);
    while ((await client.admin.keyspaces.describe("large")) !== undefined) await sleep(env.scheduler, 100);
    await createKeyspace(client, "large", KEYSPACES.large - 1_000);
    const later = await point();
    const watch = await client.watch({ prefix: "k" });
    await client.put("k1", "lost");
    await watch[Symbol.asyncIterator]().next();
    watch.close();
    return { earlier, later, position: watch.position, clusterId: (await resolvePoint(repository)).clusterId };
  };
  return finishCall(cluster, LIMIT_MS, write());
}

function injectFault(cluster: SmallCluster): void {
  const { random, admin, members, stores } = cluster;
  const [leader, region] = [randomLeader(cluster), cluster.pickAny(regionsOf(cluster))];
  const restart = (process: Pick<(typeof members)[number], "crash" | "startLater"> | undefined, maxMs: number) => {
    process?.crash();
    process?.startLater(10, maxMs);
  };
  const operate = (operation: Parameters<typeof admin.addOperation>[0]) =>
    void admin.addOperation(operation).catch(() => undefined);
  const { regionId = 0, start = "" } = region ?? {};
  random.pick([
    () => mayTakeDown(cluster) && restart(leader?.store, 500),
    () => mayTakeDown(cluster) && restart(random.pick(stores()), 8_000),
    () => restart(members[0], 1_000),
    () => powerFailure(cluster),
    () => start < keyspaceRange("a").start && operate({ kind: "split", regionId, splitKey: `${start || "k"}5` }),
    () => operate({ kind: "transfer-leader", regionId, storeId: random.pick(stores()).storeId }),
    () => {
      const [from, to] = [cluster.pickAny(region?.peers ?? []), random.pick(stores())];
      operate({ kind: "replace-peer", regionId, fromStoreId: from?.storeId, storeId: to.storeId });
    },
  ])();
}

/** Starts `rheactl restore --id ID --replace` as a process of its own. `onProgress` sees every report. */
function startRestore(
  cluster: SmallCluster,
  repository: Repository,
  id: string,
  onProgress: OnProgress,
  revisionMargin?: number,
) {
  const env = processEnvironment(cluster, "restore");
  const options = { pd: cluster.pd, forRestore: true, timeoutMs: 60_000 };
  const client = createClient(options, env);
  const dependencies = {
    repository,
    client,
    scratch: memoryScratch(),
    nowMs: () => env.clock.wallMs(),
    sleep: (ms: number) => sleep(env.scheduler, ms),
    startPhase: (label: string) => (done: number) => onProgress(label, done, kill),
  };
  const killed = deferred();
  /** Like a signal, it comes between two steps of the process. */
  const kill = (delayMs = 0): void =>
    cluster.later(0, delayMs, () => {
      env.kill();
      killed.resolve();
    });
  const restore = async () => {
    const request = { selector: { id }, scope: { kind: "cluster" }, onConflict: "replace", revisionMargin } as const;
    const plan = await planRestore(dependencies, request, await inspectTarget(client, request.scope));
    const fenced = createClient({ ...options, restoreEpoch: plan.target.epoch }, env);
    return (await applyRestore({ ...dependencies, client: fenced }, plan)).warnings;
  };
  return finishCall(
    cluster,
    LIMIT_MS,
    Promise.race([restore().catch((error: unknown) => RheaError.from(error)), killed.promise]),
  );
}

async function startTarget(seed: number, storeCount: number, clusterId = 2) {
  const options = { storeCount, raft: RAFT, clusterId, awaitRestore: () => true };
  const cluster = await startSmallCluster(createSimContext(seed), options);
  const client = createClient({ pd: cluster.pd }, processEnvironment(cluster, "c"));
  const finalDigest = async (): Promise<string> => {
    cluster.heal();
    await cluster.until("the replicas do not converge", () => isConverged(cluster.stores()));
    await cluster.until("the replicas are not compared", () => compareReplicas(cluster.stores()));
    assert.deepEqual(cluster.violations, []);
    return finishCall(cluster, LIMIT_MS, digestOf(cluster, client));
  };
  return { cluster, client, finalDigest };
}

/** Calls `run` at the first report of a phase. */
function atPhase(wanted: string, run: () => void): OnProgress {
  let hasRun = false;
  return (label) => {
    if (label !== wanted || hasRun) return;
    hasRun = true;
    run();
  };
}

/** Gives a store a row that no other has, as a bug could. */
function diverge({ engine, node }: SimStore): void {
  const [region] = engine!.internals();
  region!.context.overlay.put(`${ROW_KINDS.values.prefix}k1/${node}`, Buffer.from(node));
}

describe("a restore under faults", function () {
  this.timeout(600_000);
  const repository = { store: memoryObjectStore(), codec: objectCodec() };
  let points: Awaited<ReturnType<typeof archive>>;
  before(async () => (points = await archive(repository)));

  async function killAtRandom(seed: number): Promise<void> {
    const { cluster, finalDigest } = await startTarget(seed, 4);
    const { random } = cluster;
    const { earlier, later } = points;
    const wanted = random.pick([earlier, later]);
    for (let attempt = 0, isDone = false; !isDone; attempt++) {
      assert.ok(attempt < KILLS + 5, "the restore keeps failing");
      // The first runs may be of the other point, whose rows and keyspaces must not stay.
      const point = attempt < 2 ? random.pick([earlier, later]) : wanted;
      // Moments are drawn by progress, because the writes take little time beside the waits for elections.
      const lastPhase = attempt < KILLS ? random.pick(PHASES) : undefined;
      let faultsLeft = attempt <= KILLS ? 2 : 0;
      const outcome = await startRestore(cluster, repository, point.id, (label, _, kill) => {
        if (!PHASES.includes(label)) return;
        if (random.chance(0.15) && faultsLeft-- > 0) cluster.later(0, 5, () => injectFault(cluster));
        if (label === lastPhase && random.chance(0.3)) kill(10);
      });
      if (outcome instanceof RheaError) assert.ok(outcome.retryable || outcome.code === "DEADLINE_EXCEEDED", outcome);
      isDone = Array.isArray(outcome) && point === wanted;
    }
    assert.equal(await finalDigest(), wanted.digest);
  }

  for (const [numRuns, tag] of [
    [2, "@slow"],
    [40, "@long"],
  ] as const)
    it(`ends with the source's digest after kills at random moments, in ${numRuns} worlds ${tag}`, async () =>
      await fc.assert(fc.property(fc.nat(), killAtRandom), { numRuns, endOnFailure: true }));

  it("replaces a keyspace that a killed run has created after the next one's plan @slow", () => killAtRandom(29));

  it("continues a keyspace where it was killed, unless that load had another point or margin @slow", async () => {
    const { cluster, client, finalDigest } = await startTarget(1, 3);
    const killAt = async (id: string, keys: number, margin?: number) => {
      const reported: number[] = [];
      const onProgress: OnProgress = (label, done, kill) => {
        if (label !== "restoring 2 keyspaces") return;
        reported.push(done);
        if (done >= keys) kill();
      };
      await startRestore(cluster, repository, id, onProgress, margin);
      const info = await finishCall(cluster, LIMIT_MS, client.admin.keyspaces.describe("large"));
      return { id: info?.id, batches: reported.length };
    };
    const otherPoint = await killAt(points.later.id, 1_000, 5);
    const otherMargin = await killAt(points.earlier.id, 1_000, 5);
    const first = await killAt(points.earlier.id, KEYSPACES.large - 1_000);
    const second = await killAt(points.earlier.id, Infinity);
    assert.equal(new Set([otherPoint.id, otherMargin.id, first.id]).size, 3);
    assert.equal(second.id, first.id);
    assert.ok(second.batches < KEYSPACES.large / KEYSPACE_LOAD_LIMITS.rows, `${second.batches} batches`);
    assert.equal(await finalDigest(), points.earlier.digest);
  });

  for (const [whose, idOffset, code] of [
    ["the same ID", 0, "COMPACTED"],
    ["another ID", 1, "CLUSTER_MISMATCH"],
  ] as const)
    it(`refuses a watch position of the lost cluster in a cluster with ${whose} @slow`, async () => {
      const { cluster, client } = await startTarget(1, 3, points.clusterId + idOffset);
      assert.deepEqual(await startRestore(cluster, repository, points.later.id, () => undefined), []);
      await assert.rejects(finishCall(cluster, LIMIT_MS, client.watch({ from: points.position })), { code });
    });

  it("leaves no cache or watch position with the state from before a restore in place @slow", async () => {
    const { cluster, client } = await startTarget(1, 3, points.clusterId);
    const run = <T>(call: Promise<T>) => finishCall(cluster, LIMIT_MS, call);
    await startRestore(cluster, repository, points.later.id, () => undefined);
    const cache = await run(client.cache({ prefix: "k1" }));
    const watch = await run(client.watch({ key: "k1" }));
    watch.close();
    const lagBehind = (value: string) => (String(cache.get("k1")) === value ? "" : `k1 is not ${value}`);
    assert.equal(lagBehind("new"), "");
    // This margin raises no revision, so the restore's writes are ordinary events.
    await startRestore(cluster, repository, points.earlier.id, () => undefined, 5);
    const resumed = await run(client.watch({ from: watch.position }));
    const event = await run(resumed[Symbol.asyncIterator]().next());
    assert.equal(event.done !== true && String(event.value.value), "old");
    resumed.close();
    await cluster.until("the cache misses the event", () => lagBehind("old"));
    await startRestore(cluster, repository, points.later.id, () => undefined, 1e12);
    await assert.rejects(run(client.watch({ from: resumed.position })), { code: "COMPACTED" });
    await cluster.until("the cache does not list again", () => lagBehind("new"));
    cache.close();
  });

  it("replaces no keyspace if an object of the backup is missing @slow", async () => {
    const { cluster, finalDigest } = await startTarget(1, 3);
    await startRestore(cluster, repository, points.later.id, () => undefined);
    const { ranges } = await resolvePoint(repository, { id: points.earlier.id });
    const lost = ranges.find(({ start }) => start === keyspaceRange("large").start)?.blocks.at(-1)?.object.name;
    const get = async (name: string) => (name === lost ? undefined : repository.store.get(name));
    const damaged = { ...repository, store: { ...repository.store, get } };
    assert.match(String(await startRestore(cluster, damaged, points.earlier.id, () => undefined)), /is missing/);
    assert.equal(await finalDigest(), points.later.digest);
  });

  it("keeps the cluster closed if no quorum of replicas agrees @slow", async () => {
    const { cluster, client } = await startTarget(1, 3);
    const onProgress = atPhase("comparing replicas", () => cluster.stores().forEach(diverge));
    const outcome = await startRestore(cluster, repository, points.later.id, onProgress);
    assert.match(String(outcome), /replicas of region \d+ differ/);
    await assert.rejects(finishCall(cluster, LIMIT_MS, client.get("k1", { timeoutMs: 500 })), /being restored/);
    const info = await finishCall(cluster, LIMIT_MS, client.admin.keyspaces.describe("small"));
    assert.equal(info?.state, KeyspaceState.KEYSPACE_LOADING);
  });

  it("loads a keyspace again after its replicas have differed @slow", async () => {
    const { cluster, finalDigest } = await startTarget(1, 3);
    const { start } = keyspaceRange("small");
    const loseRow = ({ engine, storeId }: SimStore): void => {
      const region = [...engine!.internals()].find(({ descriptor }) => descriptor.start === start);
      // The version key of the Nth loaded key has revision N + 2 and sub-revision N.
      const revision = String.fromCharCode(0, 0, 0, 0, 0, 0, 0, storeId + 2, 0, 0, 0, storeId);
      region!.context.overlay.put(ROW_KINDS.keyspaces.prefix + start + ROW.version + revision, undefined);
    };
    const onProgress = atPhase("comparing replicas", () => cluster.stores().forEach(loseRow));
    assert.match(String(await startRestore(cluster, repository, points.later.id, onProgress)), /replicas .* differ/);
    assert.deepEqual(await startRestore(cluster, repository, points.later.id, () => undefined), []);
    assert.equal(await finalDigest(), points.later.digest);
  });

  for (const [what, phase, fault, warning] of [
    ["differs", "comparing replicas", diverge, /differed, and is being replaced/],
    ["is down", "restoring keys", (store: SimStore) => store.kill(), /was not compared/],
  ] as const)
    it(`warns if one store ${what}, and that store gets the right data @slow`, async () => {
      const { cluster, finalDigest } = await startTarget(1, 3);
      const onProgress = atPhase(phase, () => fault(cluster.stores()[1]!));
      assert.match(String(await startRestore(cluster, repository, points.later.id, onProgress)), warning);
      assert.equal(await finalDigest(), points.later.digest);
    });
});
