/** The RheaData controller on simulated Kubernetes, with real stores. Each test has its own prefix. */
import assert from "node:assert/strict";
import { createAdmin, createClient } from "@rhea/client";
import { nativeStore, type DataStore, type RheaDataStatus } from "@rhea/operator";
import { RESOURCES } from "@rhea/operator/kube";
import { startOperator, type PdTarget } from "@rhea/operator/kubernetes";
import { createProcessTime } from "@rhea/testkit";
import { healthyConnection } from "../kubernetes/api-server/client-faults.js";
import { createSimulatedClient } from "../kubernetes/api-server/simulated-client.js";
import { createUntil } from "../world/progress.js";
import { CLUSTER, IMAGES, KUBECTL, MANAGER, NAMESPACE, SYSTEM } from "./names.js";
import { randomSpec } from "./user.js";
import { PD, ClusterSimulation } from "./simulation.js";

const TEAM = "team";
const LABELS = { team: "true" };
const keyOf = (name: string) => ({ namespace: TEAM, name });

class Simulation {
  readonly trace: string[] = [];
  readonly sim = new ClusterSimulation(1, (line) => this.trace.push(line));
  readonly kv = createClient({ pd: PD }, this.#process("app"));
  /** Transactions, and writes to RheaData objects. */
  writes = 0;
  /** Runs once, between the plan and the commit of the next transaction. */
  beforeCommit: ((pause: (durationMs: number) => Promise<void>) => Promise<void>) | undefined;

  constructor(spec: object = {}) {
    const { sim } = this;
    for (const index of [1, 2, 3]) sim.machines.add(`node-${index}`, undefined);
    sim.server.create(RESOURCES.namespaces, { metadata: { name: TEAM, labels: LABELS } }, KUBECTL);
    sim.spec = { ...randomSpec(sim, 0, 0), dataGrants: [{ namespace: TEAM, prefix: "team/" }], ...spec };
    for (const name of ["operator-a", "operator-b"]) this.#startOperator(name);
  }

  declare(name: string, spec: object, annotations: Record<string, string> = {}): void {
    const base = { clusterName: CLUSTER.name, clusterNamespace: NAMESPACE, prefix: `team/${name}/` };
    const metadata = { ...keyOf(name), annotations };
    this.sim.server.apply(RESOURCES.rheaData, { metadata, spec: { ...base, ...spec } }, KUBECTL);
  }

  status(name: string): RheaDataStatus {
    return this.#find(name)?.status ?? {};
  }

  /** Waits for this reason in the current generation, and returns its message. */
  async reports(name: string, reason: string): Promise<string> {
    const ready = () => this.status(name).conditions?.[0];
    await this.until(
      `${name} is not ${reason}`,
      () => ready()?.reason === reason && ready()?.observedGeneration === this.#find(name)?.metadata?.generation,
    );
    return ready()!.message;
  }

  remove(name: string): Promise<void> {
    this.sim.server.delete(RESOURCES.rheaData, keyOf(name), KUBECTL);
    return this.until(`${name} is not gone`, () => this.#find(name) === undefined);
  }

  async stored(name: string): Promise<string> {
    const prefix = `team/${name}/`;
    const entries = await this.finish(this.kv.scan({ prefix }));
    return entries.map(({ key, value }) => [key.subarray(prefix.length), value].join("=")).join(" ");
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    const { queue, violations } = this.sim;
    await createUntil(queue, violations)(120_000, what, () =>
      holds() ? "" : this.trace.slice(-5).join("\n") || "no log",
    );
    assert.ifError(violations[0]);
  }

  async finish<T>(call: Promise<T>): Promise<T> {
    let isOver = false;
    void Promise.allSettled([call]).then(() => (isOver = true));
    await this.until("a call has not ended", () => isOver);
    return call;
  }

  async wait(durationMs: number): Promise<void> {
    await this.sim.queue.runUntil(this.sim.queue.nowMs + durationMs);
  }

  #find(name: string) {
    return this.sim.server.find(RESOURCES.rheaData, keyOf(name));
  }

  #process(name: string, dial?: PdTarget["dial"]) {
    const { queue, random, network } = this.sim;
    const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    return { ...time, net: network.attach(name, "outside", time, dial).net, rng: random };
  }

  #startOperator(name: string): void {
    const { server, queue, random } = this.sim;
    let dial = (address: string) => address;
    const env = this.#process(name, (address) => dial(address));
    const optionsOf = (target: PdTarget) => {
      dial = target.dial;
      return { pd: [...target.addresses], clusterId: target.clusterId };
    };
    const faults = healthyConnection();
    const pause = async (durationMs: number) => {
      faults.isPartitioned = true;
      await new Promise<void>((resolve) => queue.plan(durationMs, resolve));
      faults.isPartitioned = false;
    };
    const native = (target: PdTarget): DataStore => ({
      ...nativeStore(createClient(optionsOf(target), env)),
      commit: async (transaction) => {
        const hook = this.beforeCommit;
        this.beforeCommit = undefined;
        await hook?.(pause);
        this.writes++;
        // Like a request that is already in the network, it arrives even if the operator has closed its client.
        return nativeStore(this.kv).commit(transaction);
      },
    });
    startOperator({
      ...env,
      client: createSimulatedClient({
        server,
        queue,
        random,
        faults,
        process: { scheduler: env.scheduler, isAlive: true },
        fieldManager: MANAGER,
        onCall: ({ isWrite, resource }) => void (this.writes += Number(isWrite && resource === "rheadata")),
      }),
      logger: this.sim.loggerOf(name),
      identity: name,
      hasKeyspaces: true,
      connectPd: (target) => createAdmin(optionsOf(target), env),
      connectData: { native, keyspace: () => assert.fail("no keyspace is granted") },
      settings: { defaultImage: IMAGES.first },
      leaderElection: { namespace: SYSTEM, name: "rhea-operator" },
    });
  }
}

describe("a team's RheaData @slow", () => {
  it("cannot grow beyond the namespace's quota, but can shrink", async () => {
    // A real API server admits teams only with TLS, which the simulator lacks.
    const fixture = new Simulation({ teams: { namespaceSelector: { matchLabels: LABELS }, maxQuota: "1Mi" } });
    const apply = (name: string, length: number, reason: string) => {
      fixture.declare(name, { data: { a: "x".repeat(length) } });
      return fixture.reports(name, reason);
    };
    await apply("first", 600_000, "Applied");
    assert.match(await apply("second", 600_000, "QuotaExceeded"), /team\/ would exceed their quota of 1.0 MiB/);
    assert.equal(await fixture.stored("second"), "");
    await fixture.finish(fixture.kv.put("team/other", Buffer.alloc(2 ** 20)));
    await apply("first", 1, "Applied");
    await fixture.finish(fixture.kv.delete("team/other"));
    await fixture.reports("second", "Applied");
  }).timeout(120_000);
});

describe("RheaData on Kubernetes @slow", function () {
  this.timeout(120_000);
  let fixture: Simulation;
  const apply = (name: string, spec: object, reason = "Applied") => {
    fixture.declare(name, spec);
    return fixture.reports(name, reason);
  };
  before(async () => {
    fixture = new Simulation();
    await apply("first", {});
  });

  it("deletes no key for a null that kubectl has dropped, but does once the key has left the manifest", async () => {
    await apply("null", { data: { a: "1", b: "2" } });
    const applyAsKubectl = (data: object, reason: string) => {
      const annotations = { "kubectl.kubernetes.io/last-applied-configuration": JSON.stringify({ spec: { data } }) };
      fixture.declare("null", { data: { a: "1" } }, annotations);
      return fixture.reports("null", reason);
    };
    assert.match(await applyAsKubectl({ a: "1", b: null }, "NullField"), /^spec\.data\.b is null/);
    assert.equal(await fixture.stored("null"), "a=1 b=2");
    await applyAsKubectl({ a: "1" }, "Applied");
    assert.equal(await fixture.stored("null"), "a=1");
  });

  it("corrects or reports drift within 2 s, and then writes nothing", async () => {
    const names = ["corrected", "reported"];
    await apply("corrected", { data: { a: "1" } });
    await apply("reported", { data: { a: "1" }, driftPolicy: "Report" });
    await fixture.wait(1_000);
    await Promise.all([
      fixture.kv.putAll(names.map((name) => ({ key: `team/${name}/a`, value: "x" }))),
      fixture.wait(2_000),
    ]);
    assert.deepEqual(
      names.map((name) => fixture.status(name).lastDrift?.corrected),
      [true, false],
    );
    const { writes } = fixture;
    await fixture.wait(25_000);
    assert.deepEqual(
      [await fixture.stored("corrected"), await fixture.stored("reported"), fixture.writes],
      ["a=1", "a=x", writes],
    );
  });

  it("follows a Secret without showing it, and changes nothing while it is missing", async () => {
    const { server } = fixture.sim;
    const setSecret = (text: string) =>
      server.apply(RESOURCES.secrets, { metadata: keyOf("db"), data: { password: btoa(text) } }, KUBECTL);
    const sources = [{ secretRef: { name: "db" } }];
    setSecret("hunter1");
    await apply("secret", { sources, data: { a: "1" } });
    setSecret("hunter2");
    await fixture.wait(11_000);
    server.delete(RESOURCES.secrets, keyOf("db"), KUBECTL);
    await apply("secret", { sources }, "SourceMissing");
    assert.equal(await fixture.stored("secret"), "a=1 password=hunter2");
    const { appliedGeneration, keys, lastDrift } = fixture.status("secret");
    assert.deepEqual([appliedGeneration, keys, lastDrift], [1, 2, undefined]);
    const visible = JSON.stringify([fixture.trace, fixture.status("secret"), server.list(RESOURCES.events)]);
    assert.doesNotMatch(visible, new RegExp(`hunter|${btoa("hunter")}`));
  });

  it("blocks a second owner until the first is deleted, and deletes keys only by policy", async () => {
    await apply("early", { data: { a: "1", b: "1" } });
    const late = { prefix: "team/early/", data: { a: "1" }, deletionPolicy: "Delete" };
    assert.match(await apply("late", late, "Blocked"), /RheaData early .* namespace team/);
    await fixture.remove("early");
    await fixture.reports("late", "Applied");
    await fixture.remove("late");
    assert.equal(await fixture.stored("early"), "b=1");
  });

  it("takes keys from an owner that has vanished, by its adoption policy", async () => {
    await apply("vanished", { data: { a: "1", b: "1" } });
    fixture.sim.server.patch(RESOURCES.rheaData, keyOf("vanished"), { metadata: { finalizers: [] } }, KUBECTL);
    await fixture.remove("vanished");
    const renamed = { prefix: "team/vanished/", data: { a: "2" } };
    await apply("renamed", renamed, "KeyExists");
    await apply("renamed", { ...renamed, adoptionPolicy: "Overwrite" });
    assert.equal(await fixture.stored("vanished"), "a=2 b=1");
  });

  it("writes and deletes only what its namespace is granted", async () => {
    const { sim } = fixture;
    const { spec } = sim;
    const outside = { prefix: "other/", data: { a: "1" }, deletionPolicy: "Delete" };
    const grant = (namespace: string) =>
      (sim.spec = { ...spec, dataGrants: [...spec.dataGrants!, { namespace, prefix: "other/" }] });
    grant("another");
    await apply("keyspace", { keyspaceName: "any" }, "NotGranted");
    await apply("outside", outside, "NotGranted");
    assert.equal(await fixture.finish(fixture.kv.get("other/a")), undefined);
    grant(TEAM);
    await fixture.reports("outside", "Applied");
    sim.spec = spec;
    await fixture.reports("outside", "NotGranted");
    await fixture.remove("outside");
    assert.equal(String(await fixture.finish(fixture.kv.get("other/a"))), "1");
  });

  it("enforces rules and Reject, reports the keys that break a rule, and ends both with the object", async () => {
    const { kv } = fixture;
    const put = (key: string, value: string) => fixture.finish(kv.put(`team/ruled/${key}`, value));
    await put("old", "200");
    const values = [{ keys: "*", schema: { type: "integer", maximum: 100 } }];
    const spec = { history: {}, values, driftPolicy: "Reject", data: { a: "1" }, deletionPolicy: "Delete" };
    await apply("ruled", spec);
    const keys = [{ key: "team/ruled/old", rule: "*" }];
    assert.deepEqual(fixture.status("ruled").ruleViolations, { count: 1, keys });
    await put("old", "2");
    await fixture.until("the mended key is listed", () => fixture.status("ruled").ruleViolations === undefined);
    assert.match(await apply("ruled", { ...spec, data: { a: "101" } }, "RuleViolated"), /ruled\/a.* rule "\*"/);
    await apply("inner", { prefix: "team/ruled/in/", data: { b: "101" } }, "RuleViolated");
    await assert.rejects(put("a", "2"), { code: "POLICY_VIOLATION" });
    await assert.rejects(put("old", "101"), { code: "POLICY_VIOLATION" });
    assert.match(
      JSON.stringify(await fixture.finish(kv.history("team/ruled/a"))),
      /RheaData team\/ruled, generation 1/,
    );
    await fixture.remove("ruled");
    await put("a", "101");
    await fixture.reports("inner", "Applied");
  });

  it("sets no policy outside its grant, and removes its own after the grant is withdrawn", async () => {
    const { sim, kv } = fixture;
    const { spec } = sim;
    const put = () => fixture.finish(kv.put("lent/a", "text"));
    await apply("lent", { prefix: "lent/", values: [{ keys: "*", schema: { type: "integer" } }] }, "NotGranted");
    await put();
    sim.spec = { ...spec, dataGrants: [...spec.dataGrants!, { namespace: TEAM, prefix: "lent/" }] };
    await fixture.reports("lent", "Applied");
    sim.spec = spec;
    await fixture.reports("lent", "NotGranted");
    await assert.rejects(put(), { code: "POLICY_VIOLATION" });
    await fixture.remove("lent");
    await put();
  });

  it("writes no record for a deleted object that came with the finalizer but was never granted", async () => {
    const metadata = { ...keyOf("copied"), finalizers: ["rheakv.io/data"] };
    const spec = { clusterName: CLUSTER.name, clusterNamespace: NAMESPACE, prefix: "other/" };
    fixture.sim.server.apply(RESOURCES.rheaData, { metadata, spec }, KUBECTL);
    await fixture.reports("copied", "NotGranted");
    await fixture.remove("copied");
    assert.equal(await fixture.finish(fixture.kv.get(".rheadata/other/@copied")), undefined);
  });

  it("shows a cache one generation at a time, across regions", async () => {
    const { kv } = fixture;
    const { regionId } = (await fixture.finish(kv.admin.regions())).routes.at(-1)!.region!;
    await fixture.finish(kv.admin.addOperation({ kind: "split", regionId, splitKey: "team/cached/m" }));
    await fixture.wait(3_000);
    assert.equal(String((await fixture.finish(kv.admin.regions())).routes.at(-1)?.region?.startKey), "team/cached/m");
    const seen: string[] = [];
    const onChange = (): void =>
      void seen.push(
        cache
          .entries()
          .map(({ value }) => String(value))
          .join(""),
      );
    const cache = await fixture.finish(kv.cache({ prefix: "team/cached/", onChange }));
    for (const data of [{ a: "1", z: "1" }, { a: "2", b: "2", y: "2" }, { z: "3" }]) {
      await apply("cached", { data });
      await fixture.wait(1_000);
    }
    cache.close();
    assert.deepEqual(seen, ["11", "222", "3"]);
  });

  it("ignores the late transaction of a deposed operator", async () => {
    await apply("stale", { data: { a: "1" } });
    const watch = await fixture.finish(fixture.kv.watch({ key: "team/stale/a" }));
    let hasResumed = false;
    fixture.beforeCommit = async (pause) => {
      fixture.declare("stale", { data: { a: "3" } });
      await pause(30_000);
      hasResumed = true;
    };
    fixture.declare("stale", { data: { a: "2" } });
    await fixture.until("the old operator has not resumed", () => hasResumed);
    await fixture.wait(1_000);
    await apply("stale", { data: { a: "4" } });
    const seen: string[] = [];
    const collect = async () => {
      for await (const { value } of watch) if (seen.push(String(value)) === 2) break;
    };
    await fixture.finish(collect());
    assert.deepEqual(seen, ["3", "4"]);
  });
});
