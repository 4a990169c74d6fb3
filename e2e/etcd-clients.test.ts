/** Unmodified programs that use etcd's JSON gateway, on a keyspace. Runs the built programs. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { base64, call } from "./etcd-clients/json.js";
import { PatroniCluster, hasPostgres } from "./etcd-clients/patroni.js";
import { PACKAGES, PYTHON, hasPackages } from "./etcd-clients/python.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { until } from "./harness/process.js";

const WAIT_MS = 90_000;

describe("programs written for etcd (need .ci/install and .ci/env)", function () {
  this.timeout(400_000);
  let cluster: KeyspaceCluster;
  let patroni: PatroniCluster | undefined;
  let endpoint = "";

  before(function () {
    if (!hasPackages) this.skip();
  });

  beforeEach(async () => {
    cluster = new KeyspaceCluster();
    await cluster.open(3);
    await cluster.create("default");
    await cluster.placementOf("default");
    endpoint = cluster.endpointOf("store-0");
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) console.log(patroni?.log.slice(-10_000));
    await patroni?.close();
    patroni = undefined;
    await cluster.close();
  });

  /** Adds a user for Patroni's keys alone, and returns root's credentials. */
  async function enableAuth(): Promise<RequestInit> {
    for (const name of ["root", "patroni"]) {
      await call(endpoint, "auth/user/add", { name, password: "secret" });
      await call(endpoint, "auth/role/add", { name });
      await call(endpoint, "auth/user/grant", { user: name, role: name });
    }
    const perm = { permType: "READWRITE", key: base64("/service/"), range_end: base64("/service0") };
    await call(endpoint, "auth/role/grant", { name: "patroni", perm });
    await call(endpoint, "auth/enable", {});
    const { token } = await call(endpoint, "auth/authenticate", { name: "root", password: "secret" });
    return { headers: { authorization: String(token) } };
  }

  it("etcd3gw and tooz read, watch, lock and track group members", async () => {
    const script = fileURLToPath(new URL("etcd-clients/openstack.py", import.meta.url));
    for (const library of ["etcd3gw", "tooz"]) {
      const options = { env: { PYTHONPATH: PACKAGES }, timeout: WAIT_MS };
      assert.equal((await promisify(execFile)(PYTHON, [script, library, endpoint], options)).stdout, "ok\n");
    }
  });

  it("Patroni keeps its primary through a rolling restart and a revoked token, then fails over (needs PostgreSQL) @long", async function () {
    if (!hasPostgres) this.skip();
    const asRoot = await enableAuth();
    const pg = (patroni = new PatroniCluster({
      hosts: cluster.readyEndpoints,
      username: "patroni",
      password: "secret",
    }));
    const leaderKey = async () =>
      (await call(endpoint, "kv/range", { key: base64("/service/pg/leader") }, asRoot))["kvs"];
    const renewals = () => pg.log.split("I am (a), the leader with the lock").length;
    const awaitRenewals = (seen = renewals()) =>
      until("the primary renews its key", async () => renewals() > seen + 1, WAIT_MS);

    await pg.start("a");
    await awaitRenewals();
    await pg.start("b");
    assert.equal(await pg.sql("a", "create table t as select 1 as n"), "SELECT 1");
    await until("the standby has the table", () => pg.sql("b", "table t"), WAIT_MS);

    const before = await leaderKey();
    assert.notEqual(before, undefined);
    for (const store of cluster.stores) {
      await cluster.stop([store], "SIGTERM");
      await cluster.start([store]);
      await awaitRenewals();
    }
    await call(endpoint, "auth/user/changepw", { name: "patroni", password: "secret" }, asRoot);
    await until("Patroni notices", async () => pg.log.includes("Invalid auth token"), WAIT_MS);
    await awaitRenewals();
    assert.deepEqual(await leaderKey(), before);
    assert.doesNotMatch(pg.log, /demot/i);
    assert.equal(await pg.sql("b", "select pg_is_in_recovery()"), "t");

    await pg.crash("a");
    await until("the standby is promoted", async () => pg.log.includes("I am (b), the leader with the lock"), WAIT_MS);
    await until("it accepts writes", () => pg.sql("b", "insert into t values (2)"), WAIT_MS);
    assert.equal(await pg.sql("b", "select sum(n) from t"), "3");
  });
});
