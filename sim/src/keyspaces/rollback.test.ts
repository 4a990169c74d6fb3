/** Random sequences of writes, backups, deletions, and finished or interrupted restores, beside a client that polls. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ChainWriter, applyRestore, backupOnce, cutSource, inspectTarget, planRestore } from "@rhea/backup";
import { keyHistory, memoryObjectStore, memoryScratch, objectCodec, readKeys, resolvePoint } from "@rhea/backup";
import { KeyspaceState, createClient, type RheaClient } from "@rhea/client";
import { RheaError, sleep } from "@rhea/common";
import { answerOf, encodeRequest, pathOf, type Answer, type Name, type Request } from "@rhea/etcd/testing";
import { DEFAULT_KEYSPACE as NAME } from "@rhea/proto";
import { waitFor, finishCall } from "../merges/merge-context.js";
import { createSimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster } from "../world/small-cluster.js";

const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
const SCOPE = { kind: "keyspace", from: NAME, to: NAME } as const;
const ALL = { key: "\0", rangeEnd: "\0" };
const STEPS = ["write", "rotateUser", "enableAuth", "archive", "backUpOnce", "delete", "restore", "interrupt"] as const;

async function startWorld(seed: number) {
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: 3,
    raft: RAFT,
    keyspaces: [NAME],
    compareMs: 2_000,
  });
  const { random, pd, ports } = cluster;
  const env = processEnvironment(cluster, "c");
  const client = createClient({ pd, forRestore: true }, env);
  const repository = { store: memoryObjectStore(), codec: objectCodec() };
  const readMetadata = async () => ({ timeMs: env.clock.wallMs(), featureLevel: 12, config: {}, timestamp: "1" });
  const archiving = { repository, cuts: cutSource({ admin: client.admin, env }), env, readMetadata };
  const dependencies = {
    repository,
    client,
    scratch: memoryScratch(),
    nowMs: () => env.clock.wallMs(),
    sleep: (ms: number) => sleep(env.scheduler, ms),
    startPhase: () => () => undefined,
    onDamage: (problem: string) => assert.fail(problem),
  };
  const ask = <N extends Name>(name: N, request: Request<N>) =>
    new Promise<Answer<N>>((resolve) => {
      const call = random.pick(ports).call(NAME, pathOf(name).replace("/etcdserverpb.", ""), {
        onMessage: (response) => resolve(answerOf(name, response)),
        onEnd: ({ message }) => resolve({ error: message } as Answer<N>),
      });
      call.send(encodeRequest(name, request));
    });
  return { cluster, dependencies, archiving, writer: new ChainWriter(archiving), ask };
}

/** After `count` keyspace calls, one fails or loses its response. If `isFatal`, all later ones fail too. */
function failingAfter(client: RheaClient, count: number, isFatal: boolean, takesEffect: boolean): RheaClient {
  let left = count;
  const calls = Object.entries(client.admin.keyspaces) as [string, (...args: unknown[]) => Promise<unknown>][];
  const failing = calls.map(([name, call]): [string, typeof call] => [
    name,
    async (...args) => {
      const at = left--;
      if (at > 0 || (at < 0 && !isFatal)) return call(...args);
      if (at === 0 && takesEffect) await call(...args);
      throw new RheaError("CANCELLED", "interrupted");
    },
  ]);
  return { admin: { ...client.admin, keyspaces: Object.fromEntries(failing) } } as unknown as RheaClient;
}

/** Runs the steps, and keeps what clients may expect. Both keys always have the same value. */
class Model {
  readonly #world: Awaited<ReturnType<typeof startWorld>>;
  /** Once it is deleted, the poller creates an empty `default`. */
  #phase: "serving" | "closed" | "deleted" = "serving";
  #value = "";
  #rights = { user: "root", hasAuth: false };
  #archivedRights = this.#rights;
  #highestRevision = 0;
  readonly #points: { id: string; value: string }[] = [];
  isOver = false;

  constructor(world: Awaited<ReturnType<typeof startWorld>>) {
    this.#world = world;
  }

  get #isWritable(): boolean {
    return this.#phase === "serving" && !this.#rights.hasAuth;
  }

  async #must<N extends Name>(name: N, request: Request<N>): Promise<void> {
    assert.equal((await this.#world.ask(name, request)).error, undefined);
  }

  #describe() {
    return this.#world.dependencies.client.admin.keyspaces.describe(NAME);
  }

  async start(): Promise<void> {
    await this.write();
    await this.#must("UserAdd", { name: "root", options: { noPassword: true } });
    await this.#must("UserGrantRole", { user: "root", role: "root" });
    await this.archive();
  }

  async poll(): Promise<void> {
    let last = 0;
    while (!this.isOver) {
      await this.#world.dependencies.sleep(15);
      const [before, { hasAuth }] = [this.#phase, this.#rights];
      const { header, kvs = [] } = await this.#world.ask("Range", ALL);
      if (header?.revision === undefined || before === "deleted" || this.#phase === "deleted") continue;
      assert.ok(!hasAuth, "a client without a login can read");
      assert.ok(kvs.length === 2 && kvs[0]?.value === kvs[1]?.value, "the keyspace is empty or partly restored");
      assert.ok(header.revision >= last, "the revision went back");
      last = header.revision;
    }
  }

  async write(): Promise<void> {
    if (!this.#isWritable) return;
    const value = (this.#value = `after ${this.#highestRevision}`);
    await this.#must("Txn", { success: ["b", "a"].map((key) => ({ requestPut: { key, value } })) });
    this.#highestRevision = (await this.#describe())!.revision;
  }

  async rotateUser(): Promise<void> {
    if (!this.#isWritable) return;
    if (this.#rights.user !== "root") await this.#must("UserDelete", { name: this.#rights.user });
    this.#rights = { user: `user-${this.#world.dependencies.nowMs()}`, hasAuth: false };
    await this.#must("UserAdd", { name: this.#rights.user, options: { noPassword: true } });
  }

  /** It ends the writes, so it waits for a few points. */
  async enableAuth(): Promise<void> {
    if (!this.#isWritable || this.#points.length < 4) return;
    await this.#must("AuthEnable", {});
    this.#rights = { ...this.#rights, hasAuth: true };
  }

  async archive(): Promise<void> {
    await this.#world.writer.round();
    await this.#notePoint();
  }

  async backUpOnce(): Promise<void> {
    await backupOnce(this.#world.archiving);
    await this.#notePoint();
  }

  async #notePoint(): Promise<void> {
    if (this.#phase !== "serving") return;
    this.#points.push({ id: (await resolvePoint(this.#world.dependencies.repository)).id, value: this.#value });
    this.#archivedRights = this.#rights;
  }

  async delete(): Promise<void> {
    this.#phase = "deleted";
    const live = await this.#describe();
    if (live !== undefined) await this.#world.dependencies.client.admin.keyspaces.delete(live);
  }

  interrupt(): Promise<void> {
    const { random } = this.#world.cluster;
    const { client } = this.#world.dependencies;
    return this.restore(failingAfter(client, random.between(1, 8), random.chance(0.5), random.chance(0.5)));
  }

  async restore(client = this.#world.dependencies.client): Promise<void> {
    const { cluster, dependencies } = this.#world;
    const { id, value } = cluster.random.pick(this.#points);
    const target = await inspectTarget(dependencies.client, SCOPE);
    const planning = planRestore(dependencies, { selector: { id }, scope: SCOPE, onConflict: "replace" }, target);
    const rights = this.#phase === "deleted" ? this.#archivedRights : this.#rights;
    const failure = await applyRestore({ ...dependencies, client }, await planning).then(
      () => undefined,
      (error: unknown) => RheaError.from(error),
    );
    if (failure !== undefined && failure.code !== "CANCELLED") throw failure;
    const live = await this.#describe();
    if (failure !== undefined && live?.state === KeyspaceState.KEYSPACE_LOADING)
      [this.#phase, this.#rights] = ["closed", rights];
    else if (failure === undefined || (live !== undefined && live.keys > 0 && live.id !== target.keyspaces[0]?.id)) {
      [this.#phase, this.#rights, this.#value] = ["serving", rights, value];
      await this.#checkRestored();
    }
  }

  async #checkRestored(): Promise<void> {
    const { cluster, ask } = this.#world;
    const { revision, compactedRevision, isAuthEnabled, keys, leaderStoreId } = (await this.#describe())!;
    assert.ok(compactedRevision > this.#highestRevision + 1, "a resumed watch would miss the restore");
    this.#highestRevision = revision;
    const replicas = cluster.stores().map(({ engine }) => engine?.keyspaces.all.replicaOf(NAME));
    const { users } = replicas.find((each) => each?.host.storeId === leaderStoreId)!.state.authStore;
    const { user, hasAuth } = this.#rights;
    assert.deepEqual([new Set(users.keys()), isAuthEnabled, keys], [new Set(["root", user]), hasAuth, 2]);
    assert.equal((await ask("Range", ALL)).kvs?.[0]?.value, hasAuth ? undefined : this.#value);
  }

  /** A cluster restore from a point in the middle of a rollback, twice, with the keyspace lost each time. */
  async loseDuringRollback(): Promise<void> {
    const { dependencies, ask } = this.#world;
    const { client } = dependencies;
    await this.restore(failingAfter(client, 2, true, false));
    assert.equal(this.#phase, "closed");
    for (let loss = 0; loss < 2; loss++) {
      await this.archive();
      await this.delete();
      while ((await this.#describe()) !== undefined) await dependencies.sleep(50);
      const request = { selector: {}, scope: { kind: "cluster" }, onConflict: "refuse" } as const;
      const plan = await planRestore(dependencies, request, await inspectTarget(client, request.scope));
      await applyRestore(dependencies, plan);
      assert.equal((await this.#describe())?.state, KeyspaceState.KEYSPACE_LOADING);
      assert.match((await ask("Range", ALL)).error ?? "", /restore/);
      assert.match(plan.warnings.join(), /keyspace default stays closed/);
    }
  }

  /** `backup scan` and `backup history` show what was written. */
  async checkArchive(): Promise<void> {
    const { dependencies } = this.#world;
    const periods = await keyHistory(dependencies, { clusterId: 1 }, { key: "a", keyspace: NAME });
    for (const { id, value } of this.#points) {
      const [point, read] = [await resolvePoint(dependencies.repository, { id }), [] as string[]];
      for await (const entry of readKeys(dependencies, point, { start: "", end: "" }, NAME))
        read.push(String(entry.key), String(entry.value));
      const period = periods.find(({ fromMs, toMs }) => fromMs <= point.timeMs && point.timeMs <= toMs);
      assert.deepEqual([...read, String(period?.state.value?.head)], ["a", value, "b", value, value]);
    }
    for (const { lastId, state } of periods)
      assert.equal(state.value?.head.toString(), this.#points.find(({ id }) => id === lastId)?.value);
  }
}

async function runSequence(seed: number): Promise<void> {
  const world = await startWorld(seed);
  const { cluster, dependencies } = world;
  const model = new Model(world);
  const runSteps = async () => {
    for (let count = 0; count < 50 && !model.isOver; count++) {
      await dependencies.sleep(cluster.random.between(2, 40));
      await model[cluster.random.pick(STEPS)]();
    }
    await model.restore();
    await model.checkArchive();
    model.isOver = true;
  };
  const running = model.start().then(() => Promise.all([model.poll(), runSteps()]));
  await finishCall(cluster, 300_000, running).finally(() => (model.isOver = true));
  assert.deepEqual(cluster.violations, []);
}

describe("a keyspace that is rolled back again and again", function () {
  this.timeout(600_000);

  it("stays closed after a cluster restore until its interrupted rollback is finished @slow", async () => {
    const world = await startWorld(1);
    const model = new Model(world);
    const run = async () => {
      await model.start();
      await model.loseDuringRollback();
      await world.dependencies.sleep(5_000);
      await model.restore();
    };
    const running = run();
    let hasEnded = false;
    const end = () => (hasEnded = true);
    running.then(end, end);
    assert.ok(await waitFor(world.cluster, 300_000, () => hasEnded));
    await running;
  });

  for (const [numRuns, tag] of [
    [3, "@slow"],
    [30, "@long"],
  ] as const)
    it(`is never empty, keeps its newest users, and never lowers its revision, in ${numRuns} sequences ${tag}`, async () =>
      await fc.assert(fc.property(fc.nat(), runSequence), { numRuns, endOnFailure: true }));
});
