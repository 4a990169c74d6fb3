import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { RESOURCES, type KubeClient } from "@rhea/operator/kube";
import { startOperator } from "@rhea/operator/kubernetes";
import { VirtualTime, createRandom } from "@rhea/testkit";
import { ApiServer } from "./api-server/api-server.js";
import { healthyConnection } from "./api-server/client-faults.js";
import { refusal } from "./api-server/requests.js";
import { createSimulatedClient } from "./api-server/simulated-client.js";
import { timestampOf } from "./timestamp.js";

const USER = { manager: "kubectl" };
const CLUSTER = { namespace: "db", name: "demo" };
const KEYSPACE = { namespace: "team", name: "orders" };

/** A cluster in `db` and its RheaKeyspace in `team`. The operator may not read the namespaces in `forbidden`. */
function start(namespaces: readonly string[], forbidden: readonly string[] = []) {
  const [time, random] = [new VirtualTime(), createRandom(1)];
  const { clock, scheduler } = time;
  const server = new ApiServer(() => timestampOf(time.nowMs));
  for (const name of ["db", "team"]) server.create(RESOURCES.namespaces, { metadata: { name } }, USER);
  server.create(
    RESOURCES.rheaClusters,
    { metadata: CLUSTER, spec: { stores: { replicas: 3 }, tls: { enabled: false } } },
    USER,
  );
  const metadata = { ...KEYSPACE, finalizers: ["rheakv.io/keyspace"] };
  server.create(RESOURCES.rheaKeyspaces, { metadata, spec: { clusterName: "demo", clusterNamespace: "db" } }, USER);
  const connection = { process: { scheduler, isAlive: true }, faults: healthyConnection(), fieldManager: "operator" };
  const real = createSimulatedClient({ server, queue: time, random, ...connection });
  const listed: string[] = [];
  const warnings: string[] = [];
  const refuse = (namespace = "") =>
    forbidden.includes(namespace) ? Promise.reject(refusal("get", 403, "Forbidden", "no role")) : undefined;
  const client: KubeClient = {
    ...real,
    find: (resource, key, options) => refuse(key.namespace) ?? real.find(resource, key, options),
    list(resource, options) {
      listed.push(resource.plural);
      return refuse(options?.namespace) ?? real.list(resource, options);
    },
  };
  const operator = startOperator({
    client,
    clock,
    scheduler,
    namespaces,
    rng: random,
    logger: {
      ...silentLogger,
      log(level, message) {
        if (level === "warn") warnings.push(message);
      },
    },
    identity: "one",
    connectPd: () => assert.fail("no PD runs"),
    settings: { defaultImage: "rhea:1" },
    leaderElection: { namespace: "team", name: "operator" },
    hasKeyspaces: true,
  });
  const keyspace = () => server.find(RESOURCES.rheaKeyspaces, KEYSPACE);
  return {
    server,
    time,
    listed,
    warnings,
    operator,
    keyspace,
    reports: (text: string) => time.until(text, () => JSON.stringify(keyspace()).includes(text), 5_000),
    async deleteKeyspace() {
      server.delete(RESOURCES.rheaKeyspaces, KEYSPACE, USER);
      await time.until("it is deleted", () => keyspace() === undefined, 5_000);
    },
    close: () => time.finish(operator.close()),
  };
}

describe("an operator with several namespaces", () => {
  it("lists each cluster-scoped kind once, and a repeated namespace once", async () => {
    const { time, listed, close } = start(["db", "team", "db"]);
    await time.advance(5_000);
    const count = (plural: string) => listed.filter((each) => each === plural).length;
    assert.deepEqual(["nodes", "persistentvolumes", "storageclasses", "pods"].map(count), [1, 1, 1, 2]);
    await close();
  });

  for (const namespaces of [[], ["team", "db", "unreadable"]]) {
    it(`follows a keyspace's cluster in another namespace, watching ${namespaces.join() || "all"}`, async () => {
      const forbidden = ["unreadable"];
      const sim = start(namespaces, forbidden);
      await sim.reports("spec.etcd.allowedNamespaces");
      sim.server.delete(RESOURCES.rheaClusters, CLUSTER, USER);
      await sim.reports("ClusterNotFound");
      forbidden.push("db"); // the operator's Role is deleted with the namespace
      await sim.deleteKeyspace();
      await sim.close();
    });
  }

  it("is ready without a deleted namespace, names it once, and serves it when it is back", async () => {
    const forbidden = ["db"];
    const { time, operator, warnings, reports, close } = start(["team", "db"], forbidden);
    await time.advance(60_000);
    assert.equal(operator.readinessProblem(), undefined);
    assert.equal(warnings.length, 1);
    assert.match(warnings.join(), /namespace db .*Remove it from watchNamespaces/);
    forbidden.pop();
    await time.advance(5_000);
    await reports("spec.etcd.allowedNamespaces");
    await close();
  });

  it("is not ready if it can read no namespace", async () => {
    const { time, operator, close } = start(["db"], ["db"]);
    await time.advance(5_000);
    assert.match(operator.readinessProblem() ?? "", /none of the watched namespaces/);
    await close();
  });

  it("reports that it does not watch the cluster's namespace", async () => {
    const sim = start(["team"], ["db"]);
    await sim.reports("ClusterNotWatched");
    await sim.deleteKeyspace();
    await sim.close();
  });

  it("does not take a cluster for deleted before its cache has synced", async () => {
    const { server, time, keyspace, close } = start(["team", "db"], ["db"]);
    server.delete(RESOURCES.rheaKeyspaces, KEYSPACE, USER);
    await time.advance(10_000);
    assert.notEqual(keyspace(), undefined);
    await close();
  });
});
