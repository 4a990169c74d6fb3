/** Restores from one simulated cluster into another. */
import assert from "node:assert/strict";
import {
  applyRestore,
  backupOnce,
  cutSource,
  inspectTarget,
  memoryObjectStore,
  memoryScratch,
  objectCodec,
  planRestore,
  previewRestore,
} from "@rhea/backup";
import type { CutSource, Repository, RestoreRequest } from "@rhea/backup";
import { KeyspaceState, createClient, type RheaClient } from "@rhea/client";
import { RheaError, sleep, deferred } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { KeyValue, LeaseGrantRequest, StoredUser } from "@rhea/proto/etcd";
import { regionsOf, splitAt, finishCall } from "../merges/merge-context.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";

const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
const WHOLE: RestoreRequest = { selector: {}, scope: { kind: "cluster" }, onConflict: "refuse" };
const REPLACE_A = { scope: { kind: "keyspace", from: "a", to: "a" }, onConflict: "replace" } as const;
const newRepository = (): Repository => ({ store: memoryObjectStore(), codec: objectCodec() });

/** `lateMs` is added to the time at which restores believe to run. */
async function start(repository: Repository, lateMs = 0) {
  const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
  const { pd } = cluster;
  const env = processEnvironment(cluster, "c");
  const [kv, restorer] = [createClient({ pd }, env), createClient({ pd, forRestore: true }, env)];
  const run = <T>(work: () => Promise<T>) => finishCall(cluster, 300_000, work());
  const readMetadata = async () => {
    const { featureLevel, config } = await kv.admin.clusterInfo();
    return {
      timeMs: env.clock.wallMs(),
      featureLevel,
      config: config ?? {},
      timestamp: String(await kv.getTimestamp()),
    };
  };
  const prepare = async (overrides: Partial<RestoreRequest>, client = restorer) => {
    const request = { ...WHOLE, ...overrides };
    const dependencies = {
      repository,
      client,
      scratch: memoryScratch(),
      nowMs: () => env.clock.wallMs() + lateMs,
      sleep: (ms: number) => sleep(env.scheduler, ms),
      startPhase: () => () => undefined,
    };
    const plan = await planRestore(dependencies, request, await inspectTarget(client, request.scope));
    return { dependencies, plan };
  };
  const preview = async (overrides: Partial<RestoreRequest>, cuts: CutSource = cutSource({ admin: kv.admin, env })) => {
    const { dependencies, plan } = await prepare(overrides);
    return previewRestore(dependencies, plan, cuts);
  };
  const restore = async (overrides: Partial<RestoreRequest> = {}, client = restorer) => {
    const { dependencies, plan } = await prepare(overrides, client);
    return { plan, ...(await applyRestore(dependencies, plan)) };
  };
  const backup = (aheadMs = 0) => {
    const source = cutSource({ admin: kv.admin, env });
    const take = () => source.take().then((cut) => ({ ...cut, timeMs: cut.timeMs + aheadMs, storeTimesMs: [] }));
    return backupOnce({ repository, cuts: { take }, env, readMetadata });
  };
  const deleteKeyspace = async (name: string) => {
    const old = await kv.admin.keyspaces.describe(name);
    await kv.admin.keyspaces.delete(old!);
    while ((await kv.admin.keyspaces.describe(name))?.id === old!.id) await sleep(env.scheduler, 100);
  };
  const pause = (ms: number) => sleep(env.scheduler, ms);
  return { cluster, kv, restorer, prepare, run, pause, backup, restore, preview, deleteKeyspace };
}

/** `content` has words of the form key=value=lease, in Latin-1. The only lease is 1. */
async function createKeyspace(kv: RheaClient, name: string, { content = "k", hasAuth = false } = {}): Promise<void> {
  const { keyspaces } = kv.admin;
  const made = await keyspaces.create(name, {
    forLoading: true,
    owner: "me",
    settings: { quotaBytes: 1 << 20, weight: 4 },
  });
  const keys = content.split(" ").map((word, index) => {
    const [key = "", value = "", lease = "0"] = word.split("=");
    const revisions = { createRevision: 2, modRevision: 2 + index, version: 1 };
    return toBytes(KeyValue, {
      key: Buffer.from(key, "latin1"),
      value: Buffer.from(value),
      lease: BigInt(lease),
      ...revisions,
    });
  });
  const users = [toBytes(StoredUser, { name: "root", roles: ["root"] })];
  if (hasAuth) await keyspaces.loadAuth(made, { isEnabled: true, revision: 1, users });
  await keyspaces.load(made, { leases: [toBytes(LeaseGrantRequest, { id: 1n, ttl: 3_600 })] });
  await keyspaces.load(made, { keys });
  await keyspaces.open(made, 10 + keys.length);
}

const contentOf = async (kv: RheaClient): Promise<string> =>
  (await kv.scan()).map(({ key, value }) => `${String(key)}=${String(value)}`).join(" ");

/** A client whose process dies at its first call of `fatal`: that call and all later ones fail. */
function dyingAt<T extends object>(calls: T, fatal: string, incarnation = { isOver: false }): T {
  return new Proxy(calls, {
    get(target, name): unknown {
      const member: unknown = Reflect.get(target, name);
      if (typeof member === "object" && member !== null) return dyingAt(member, fatal, incarnation);
      incarnation.isOver ||= name === fatal;
      return incarnation.isOver ? () => Promise.reject(new RheaError("CANCELLED", "killed")) : member;
    },
  });
}

/** A client whose first call of `name` waits for `stall`. */
function stalledAt<T extends object>(calls: T, name: string, stall: () => Promise<void>, once = { isOver: false }): T {
  return new Proxy(calls, {
    get(target, key): unknown {
      const member: unknown = Reflect.get(target, key);
      if (typeof member === "object" && member !== null) return stalledAt(member, name, stall, once);
      if (key !== name || once.isOver || typeof member !== "function") return member;
      once.isOver = true;
      return (...args: unknown[]) => stall().then((): unknown => Reflect.apply(member, target, args));
    },
  });
}

async function countersOf(kv: RheaClient): Promise<number[]> {
  const lock = kv.lock("lock", { leaseMs: 1_000 });
  assert.ok(await lock.tryLock());
  const token = lock.fencingToken;
  await lock.unlock();
  const sequences = [await kv.getSequence("old"), await kv.getSequence("new"), await kv.getSequence("unarchived")];
  const revision = (await kv.admin.keyspaces.describe("a"))?.revision ?? 0;
  return [token, ...sequences.map((taken) => taken.start), revision, Number((await kv.getTimestamp()) >> 18n)];
}

describe("a restore", function () {
  this.timeout(120_000);

  it("loads four keyspaces at a time @slow", async () => {
    const repository = newRepository();
    const [source, target] = [await start(repository), await start(repository)];
    const names = ["a", "b", "c", "d", "e", "f"];
    await source.run(async () => {
      for (const name of names) await createKeyspace(source.kv, name);
      await source.backup();
    });
    const { admin } = target.restorer;
    const creations = { running: 0, peak: 0 };
    const create: typeof admin.keyspaces.create = (...args) => {
      creations.peak = Math.max(creations.peak, ++creations.running);
      return admin.keyspaces.create(...args).finally(() => creations.running--);
    };
    await target.run(async () => {
      await target.restore({}, { ...target.restorer, admin: { ...admin, keyspaces: { ...admin.keyspaces, create } } });
      for (const name of names) {
        const info = await target.kv.admin.keyspaces.describe(name);
        assert.deepEqual([info?.state, info?.keys], [KeyspaceState.KEYSPACE_SERVING, 1]);
      }
    });
    assert.equal(creations.peak, 4);
  });

  it("leaves a keyspace alone that a second run has opened while the first was stalled @slow", async () => {
    const repository = newRepository();
    const [source, target] = [await start(repository), await start(repository)];
    await source.run(() => createKeyspace(source.kv, "a").then(() => source.backup()));
    const { admin } = target.restorer;
    const load: typeof admin.keyspaces.load = async (...args) => {
      await target.restore(REPLACE_A);
      return admin.keyspaces.load(...args);
    };
    await target.run(async () => {
      const stalled = { ...target.restorer, admin: { ...admin, keyspaces: { ...admin.keyspaces, load } } };
      await assert.rejects(target.restore(REPLACE_A, stalled), /not being loaded/);
      const info = await target.kv.admin.keyspaces.describe("a");
      assert.deepEqual([info?.state, info?.keys], [KeyspaceState.KEYSPACE_SERVING, 1]);
    });
  });

  const PREFIX = { scope: { kind: "prefix", from: "k", to: "k" }, onConflict: "replace" } as const;
  for (const [request, call] of [
    [WHOLE, "claimRestore"],
    [WHOLE, "beginRestore"],
    [WHOLE, "putAll"],
    [WHOLE, "describe"],
    [PREFIX, "claimRestore"],
    [PREFIX, "putAll"],
    [REPLACE_A, "create"],
  ] as const)
    it(`of a ${request.scope.kind} changes nothing after another has finished, if it was stalled at ${call} @slow`, async () => {
      const repository = newRepository();
      const [source, target] = [await start(repository), await start(repository)];
      await source.run(async () => {
        await source.kv.putAll(["k1", "k2"].map((key) => ({ key, value: "old" })));
        await createKeyspace(source.kv, "a");
        await source.backup();
      });
      const { kv, cluster } = target;
      const state = async () => [await contentOf(kv), (await kv.admin.keyspaces.describe("a"))?.id];
      await target.run(async () => {
        const { dependencies, plan } = await target.prepare(request);
        const options = { pd: cluster.pd, forRestore: true, restoreEpoch: plan.target.epoch };
        let expected: unknown;
        const overtake = async () => {
          await target.restore(request);
          await kv.put("k1", "new");
          await kv.delete("k2");
          expected = await state();
        };
        // Without its poll of PD, which would usually stop it first.
        const overtaken = deferred();
        const sleep = (ms: number) => (ms < 500 ? target.pause(ms) : overtaken.promise.then(() => target.pause(3_000)));
        const fenced = createClient(options, processEnvironment(cluster, "a"));
        const client = stalledAt(fenced, call, () => overtake().then(() => overtaken.resolve()));
        await assert.rejects(applyRestore({ ...dependencies, client, sleep }, plan), /is superseded/);
        assert.deepEqual(await state(), expected);
      });
    });

  it("keeps what a client writes under an empty prefix while it is restored @slow", async () => {
    const { kv, restorer, run, backup, restore } = await start(newRepository());
    await run(async () => {
      await kv.putAll(["k1", "k2", "k3"].map((key) => ({ key, value: "old" })));
      await backup();
      await kv.deleteRange({ prefix: "k" });
      const client = stalledAt(restorer, "compareAndPutAll", () => kv.put("k2", "new"));
      const { keys, warnings } = await restore({ scope: PREFIX.scope }, client);
      assert.deepEqual([await contentOf(kv), keys.added, keys.kept], ["k1=old k2=new k3=old", 2, 1]);
      assert.match(warnings.join(), /clients have written 1 keys/);
    });
  });

  it("can be run again after dying at each step, and keeps clients out until then @slow", async () => {
    const repository = newRepository();
    const [source, target] = [await start(repository), await start(repository)];
    assert.ok(await splitAt(source.cluster, "m"));
    await source.run(async () => {
      await source.kv.putAll(["a", "z"].map((key) => ({ key, value: "1" })));
      await source.kv.getSequence("ids", 7);
      await source.kv.admin.setClusterConfig({
        mergeLimit: 3,
        learners: 1,
        users: { list: [{ name: "ada", weight: 6 }] },
      });
      await createKeyspace(source.kv, "a");
      await source.backup();
    });
    await target.run(async () => {
      const { kv, restorer, restore } = target;
      for (const call of "setClusterConfig regions raiseSequences raiseTimestamps put create load open endRestore".split(
        " ",
      )) {
        await assert.rejects(restore({ sequenceMargin: 5 }, dyingAt(restorer, call)), /killed/, call);
        if (call !== "setClusterConfig") await assert.rejects(kv.get("a", { timeoutMs: 500 }), /being restored/, call);
      }
      const earlier = await kv.admin.keyspaces.describe("a");
      await restore({ sequenceMargin: 5 });
      assert.equal(await contentOf(kv), "a=1 z=1");
      assert.equal(await kv.getLatestSequence("ids"), 12);
      const { id, state, keys, owner, settings } = (await kv.admin.keyspaces.describe("a")) ?? {};
      assert.deepEqual(
        [id === earlier?.id, state, keys, owner, settings?.quotaBytes, settings?.weight],
        [false, KeyspaceState.KEYSPACE_SERVING, 1, "me", 1 << 20, 4],
      );
      const { config } = await kv.admin.clusterInfo();
      assert.deepEqual([config?.mergeLimit, config?.learners, config?.users?.list[0]?.weight], [3, 0, 6]);
    });
    assert.ok(regionsOf(target.cluster).some((region) => region.start === "m"));
  });

  it("keeps the locks of the chosen and the newest point taken for their whole leases @slow", async () => {
    const repository = newRepository();
    const [source, target] = [await start(repository), await start(repository)];
    const options = { leaseMs: 60_000, watchdog: false };
    const { id } = await source.run(async () => {
      const [early, released] = [source.kv.lock("early", options), source.kv.lock("released", options)];
      await Promise.all([early.lock(), released.lock(), source.kv.put("a", "1")]);
      await released.unlock();
      await sleep(processEnvironment(source.cluster, "wait").scheduler, 40_000);
      const point = await source.backup();
      await Promise.all([early.unlock(), source.kv.lock("late", options).lock()]);
      await source.backup();
      // The cluster itself knows that the lock is free.
      await source.restore({ selector: { id: point.id }, onConflict: "replace" });
      assert.equal(await source.kv.lock("early", options).tryLock(), true);
      return point;
    });
    await target.run(async () => {
      const { scheduler } = processEnvironment(target.cluster, "wait");
      const take = (...names: string[]) => Promise.all(names.map((name) => target.kv.lock(name, options).tryLock()));
      await target.restore({ selector: { id } });
      await sleep(scheduler, 50_000);
      assert.deepEqual(await take("early", "late", "released"), [false, false, true]);
      await sleep(scheduler, 11_000);
      assert.deepEqual(await take("early", "late"), [true, true]);
    });
  });

  it("never repeats a version, even in a new cluster with the same id @slow", async () => {
    const repository = newRepository();
    const issued = new Set<string>();
    const requireNewVersions = async (kv: RheaClient): Promise<void> => {
      for (const version of issued) await assert.rejects(kv.delete("a", { version }), { code: "CONDITION_FAILED" });
      for (let writes = 0; writes < 5; writes++) {
        if (writes > 0) await kv.put("a", "later");
        const { version } = (await kv.getEntry("a"))!;
        assert.ok(!issued.has(version), version);
        issued.add(version);
      }
    };
    const prefix = { kind: "prefix", from: "a", to: "a" } as const;
    for (const [at, first] of [prefix, WHOLE.scope, WHOLE.scope].entries()) {
      const { kv, run, backup, restore } = await start(repository, at * 600_000);
      await run(async () => {
        if (at === 0)
          await kv
            .put("a", "1")
            .then(() => backup())
            .then(() => requireNewVersions(kv));
        for (const scope of [first, WHOLE.scope, prefix]) {
          await restore({ scope, onConflict: "replace" });
          await requireNewVersions(kv);
        }
      });
    }
  });

  it("puts counters above the newest point's, and above those of an earlier restore @slow", async () => {
    const repository = newRepository();
    const { kv, run, backup } = await start(repository);
    const { id } = await run(async () => {
      await kv.getSequence("old");
      await createKeyspace(kv, "a");
      const first = await backup();
      for (const name of ["old", "new"]) await kv.getSequence(name, 1e12);
      await kv.raiseCounters({ revision: 1e13, keyspaceMargin: 1e13 });
      await backup();
      return first;
    });
    let issued = await run(() => countersOf(kv));
    for (const [lateMs, selector] of [
      [60_000, { id }],
      [120_000, {}],
    ] as const) {
      const target = await start(repository, lateMs);
      const next = await target.run(() => target.restore({ selector }).then(() => countersOf(target.kv)));
      assert.ok(
        issued.every((value, at) => next[at]! > value),
        `${next.join()} after ${issued.join()}`,
      );
      issued = next;
    }
  });

  it("replaces a live cluster by writing the differences, and lowers no counter @slow", async () => {
    const { kv, run, backup, restore } = await start(newRepository());
    await run(async () => {
      await kv.putAll(
        ["a", "b", "c", "t"].map((key) => ({ key, value: "1" })),
        { ttlMs: 1e6 },
      );
      await kv.getSequence("ids");
      await createKeyspace(kv, "a");
      await backup();
      await kv.delete("a");
      await kv.putAll(Object.entries({ b: "2", d: "2", t: "1" }).map(([key, value]) => ({ key, value })));
      await kv.getSequence("ids", 1e12);
      await kv.raiseCounters({ revision: 1e13, keyspaceMargin: 1e13 });
      await createKeyspace(kv, "later");
      await assert.rejects(restore(), { code: "ALREADY_EXISTS" });
      const { keys } = await restore({ onConflict: "replace" });
      assert.deepEqual(keys, { added: 1, changed: 2, deleted: 1, unchanged: 1, kept: 0 });
      assert.equal(await contentOf(kv), "a=1 b=1 c=1 t=1");
      assert.equal(await kv.getLatestSequence("ids"), 1e12 + 1);
      assert.ok((await kv.admin.keyspaces.describe("a"))!.revision > 1e13);
      assert.notEqual((await kv.admin.keyspaces.describe("later"))?.state, KeyspaceState.KEYSPACE_SERVING);
    });
  });

  it("previews the keys that each keyspace would gain, change and lose @slow", async () => {
    const { kv, run, backup, preview, deleteKeyspace } = await start(newRepository());
    const many = Array.from({ length: 1_024 }, (_, index) => String(1_000 + index));
    const long = "x".repeat(70_000);
    await run(async () => {
      await createKeyspace(kv, "a", { content: `\xff=1 value=1 same=1 lease=1 gone=1 ${long}` });
      await backup();
      await deleteKeyspace("a");
      await createKeyspace(kv, "a", { content: `${long} new=1 same=1 value=2 lease=1=1` });
      await createKeyspace(kv, "a-b", { content: many.toReversed().join(" ") });
      const expected = {
        keys: { added: 2, changed: 2, deleted: 1, unchanged: 2, kept: 0 },
        examples: { added: ["gone", "\xff"], changed: ["lease", "value"], deleted: ["new"] },
      };
      assert.deepEqual([...(await preview(REPLACE_A)).keyspaces], [["a", expected]]);
      const { keyspaces } = await preview({ onConflict: "replace" });
      assert.deepEqual(keyspaces.get("a"), expected);
      assert.equal(keyspaces.get("a-b")?.keys.deleted, many.length);
      assert.deepEqual(keyspaces.get("a-b")?.examples.deleted, many.slice(0, 20));

      const noCuts = { take: () => Promise.reject(new RheaError("UNAVAILABLE", "no store")) };
      const copy = await preview({ scope: { ...REPLACE_A.scope, to: "copy" } }, noCuts);
      assert.equal(copy.keyspaces.get("copy")?.keys.added, 6);
      const failed = await preview(REPLACE_A, noCuts);
      assert.deepEqual(
        [failed.keyspaces.size, ...failed.warnings],
        [0, "the keys of keyspace a were not compared: no store"],
      );
    });
  });

  it("turns a keyspace's authentication off only if told to @slow", async () => {
    const { kv, run, backup, restore, deleteKeyspace } = await start(newRepository());
    const hasAuth = async () => (await kv.admin.keyspaces.describe("a"))?.isAuthEnabled;
    await run(async () => {
      await createKeyspace(kv, "a");
      const selector = { id: (await backup()).id };
      await deleteKeyspace("a");
      await createKeyspace(kv, "a", { hasAuth: true });
      await restore(REPLACE_A);
      await restore({ onConflict: "replace" });
      assert.equal(await hasAuth(), true);
      await deleteKeyspace("a");
      await createKeyspace(kv, "a", { hasAuth: true });
      await backup();
      await deleteKeyspace("a");
      await assert.rejects(restore({ ...REPLACE_A, selector }), /on at the newest point/);
      const { plan } = await restore({ ...REPLACE_A, selector, allowAuthOff: true });
      assert.match(plan.warnings.join(), /turns it OFF/);
      assert.equal(plan.keyspaces[0]?.load?.authTimeMs, plan.source.chosen.point.timeMs);
      assert.equal(await hasAuth(), false);
    });
  });

  it("remembers the authentication and revision of a keyspace that is deleted or half replaced @slow", async () => {
    const { kv, restorer, run, backup, restore, deleteKeyspace } = await start(newRepository());
    await run(async () => {
      await createKeyspace(kv, "a");
      const request = { ...REPLACE_A, selector: { id: (await backup()).id } };
      await deleteKeyspace("a");
      await createKeyspace(kv, "a", { hasAuth: true });
      await kv.raiseCounters({ revision: 1e13, keyspaceMargin: 1e13 });
      const last = await backup();
      await assert.rejects(restore(request, dyingAt(restorer, "load")), /killed/);
      await restore(request);
      assert.equal((await kv.admin.keyspaces.describeWithAuth("a"))?.auth?.users.length, 1);
      await deleteKeyspace("a");
      await backup();
      await assert.rejects(restore(REPLACE_A), {
        message: new RegExp(`last existed at ${last.time} .--id ${last.id}`),
        details: { lastPointTime: last.time },
      });
      await assert.rejects(restore(request), /had authentication on when it last served/);
      await restore({ ...request, allowAuthOff: true });
      assert.ok((await kv.admin.keyspaces.describe("a"))!.revision > 1e13);
    });
  });

  it("starts a copy above a keyspace of its name that was deleted before the chosen point @slow", async () => {
    const { kv, run, backup, restore, deleteKeyspace } = await start(newRepository());
    await run(async () => {
      await createKeyspace(kv, "copy", { hasAuth: true });
      await kv.raiseCounters({ revision: 1e13, keyspaceMargin: 1e13 });
      await createKeyspace(kv, "a");
      assert.ok((await kv.admin.keyspaces.describe("a"))!.revision < 100);
      for (let times = 0; times < 2; times++) {
        const before = (await kv.admin.keyspaces.describe("copy"))!.revision;
        await backup();
        await deleteKeyspace("copy");
        await backup();
        await restore({ scope: { ...REPLACE_A.scope, to: "copy" } });
        assert.ok((await kv.admin.keyspaces.describe("copy"))!.revision > before + 1);
      }
    });
  });

  it("keeps the revision of a deleted name through a merge of its region, and in a new cluster @slow", async () => {
    const repository = newRepository();
    const old = await start(repository);
    const { keyspaces } = old.kv.admin;
    let id = "";
    await old.run(async () => {
      for (const name of ["before", "here"]) await createKeyspace(old.kv, name);
      for (const name of ["before", "here"]) await old.deleteKeyspace(name);
      await old.kv.admin.setClusterConfig({ mergeAfterMs: 1_000 });
      while ((await keyspaces.names()).length > 0) await old.pause(5_000);
      assert.equal((await keyspaces.create("here")).revision, 13);
      id = (await old.backup()).id;
      await createKeyspace(old.kv, "after");
      await old.backup();
    });
    const { kv, run, restore } = await start(repository);
    await run(async () => {
      await restore({ selector: { id } });
      for (const name of ["before", "after"]) assert.ok((await kv.admin.keyspaces.create(name)).revision > 13, name);
      assert.equal((await kv.admin.keyspaces.create("unused")).revision, 1);
    });
  });

  it("names the ways out of a lost quorum @slow", async () => {
    const { cluster, run, restore } = await start(newRepository());
    for (const store of cluster.stores().slice(1)) store.kill();
    for (const request of [{}, REPLACE_A])
      await run(() => assert.rejects(restore(request), /needs a quorum.*empty cluster.*rheactl recover/));
  });

  it("warns of rights that may be outdated, and of what it leaves out @slow", async () => {
    const repository = newRepository();
    const { kv, run, backup, restore, deleteKeyspace } = await start(repository);
    await run(async () => {
      await createKeyspace(kv, "a", { hasAuth: true });
      await kv.admin.keyspaces.create("half", { forLoading: true });
      await kv.getSequence("p/ids");
      const selector = { id: (await backup()).id };
      const warningsOf = async (request: Partial<RestoreRequest>) =>
        (await restore({ selector, onConflict: "replace", ...request })).plan.warnings.join("\n");
      assert.equal(await warningsOf(REPLACE_A), "");
      await deleteKeyspace("a");
      await kv.admin.setClusterConfig({ learners: 1 });
      await backup();
      assert.match(await warningsOf({}), /half is skipped.*\n.*a was deleted or replaced.*\nlearners stays 1/);
      const scope = { kind: "prefix", from: "p/", to: "p/" } as const;
      assert.match(await warningsOf({ scope }), /no keys with prefix "p\/"/);
      await kv.put("p/later", "1");
      await assert.rejects(warningsOf({ scope }), { code: "NOT_FOUND", message: /no keys with prefix "p\/"/ });
      const newest = await backup(200_000);
      assert.match(await warningsOf({ selector: { atMs: Date.parse(newest.time) - 10_000 } }), /3 min before --at/);
      await assert.rejects(
        warningsOf({
          selector: { atMs: Date.parse(newest.time) - 10_000 },
          scope: { kind: "prefix", from: "q/", to: "q/" },
        }),
        { code: "NOT_FOUND", message: /no keys with prefix "q\/".*3 min before --at/ },
      );
      for await (const { name } of repository.store.list("manifests/"))
        if (name.includes(newest.id)) await repository.store.put(name, Buffer.from("damaged"));
      assert.match(await warningsOf(REPLACE_A), /rights revoked .* the newest point is unreadable/);
    });
  });

  it("opens no keyspace before all are loaded, and changes the point of an unfinished restore only with --replace @slow", async () => {
    const { kv, restorer, run, backup, restore } = await start(newRepository());
    const states = () => Promise.all(["a", "b"].map(async (name) => (await kv.admin.keyspaces.describe(name))?.state));
    await run(async () => {
      for (const name of ["a", "b"]) await createKeyspace(kv, name);
      const { id } = await backup();
      await kv.put("later", "1");
      await backup();
      await assert.rejects(restore({ selector: { id }, onConflict: "replace" }, dyingAt(restorer, "open")), /killed/);
      assert.deepEqual(await states(), [KeyspaceState.KEYSPACE_LOADING, KeyspaceState.KEYSPACE_LOADING]);
      await assert.rejects(restore(), new RegExp(`continue it with --id ${id}`));
      assert.match((await restore({ onConflict: "replace" })).plan.warnings.join(), /of another point/);
      assert.equal(await contentOf(kv), "later=1");
      assert.deepEqual(await states(), [KeyspaceState.KEYSPACE_SERVING, KeyspaceState.KEYSPACE_SERVING]);
    });
  });

  it("replaces a loading keyspace only for its owner @slow", async () => {
    const { kv, run, backup, restore } = await start(newRepository());
    await run(async () => {
      await createKeyspace(kv, "a");
      await backup();
      await kv.admin.keyspaces.create("b", { forLoading: true, owner: "job" });
      const scope = { ...REPLACE_A.scope, to: "b" };
      await assert.rejects(restore({ scope }), /b is being imported or restored/);
      await restore({ scope: { ...scope, owner: "job" } });
      assert.equal((await kv.admin.keyspaces.describe("b"))?.keys, 1);
    });
  });

  it("renames a prefix without touching its neighbours, and refuses what it cannot do before writing @slow", async () => {
    const { kv, run, backup, restore } = await start(newRepository());
    const prefix = (from: string, to: string) =>
      restore({ scope: { kind: "prefix", from, to }, onConflict: "replace" });
    await run(async () => {
      await kv.putAll(["p/1", "p/2222", "p0"].map((key) => ({ key, value: "1" })));
      await kv.getSequence("p/ids", 7);
      await backup();
      await assert.rejects(prefix("p/", "x".repeat(4_093)), { code: "KEY_TOO_LARGE", message: /p\/22/ });
      await assert.rejects(prefix("typo/", "p/"), { code: "NOT_FOUND" });
      await assert.rejects(restore({ scope: { kind: "keyspace", from: "x", to: "x" } }), /no keyspace x/);
      await assert.rejects(prefix("p", "p"), { code: "INVALID_ARGUMENT", message: /and also "p0": add the slash/ });
      await prefix("p/", "p/");
      await prefix("p/", "q/");
      assert.equal(await contentOf(kv), "p/1=1 p/2222=1 p0=1 q/1=1 q/2222=1");
      assert.deepEqual([await kv.getLatestSequence("p/ids"), await kv.getLatestSequence("other")], [7, 0]);
      assert.ok((await kv.getLatestSequence("q/ids")) > 7);
    });
  });
});
