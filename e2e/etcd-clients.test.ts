/** Unmodified programs that were written for etcd, on a keyspace. Runs the built programs. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { base64, call, post } from "./etcd-clients/json.js";
import { PACKAGES, PatroniCluster, hasPostgres } from "./etcd-clients/patroni.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { until } from "./harness/process.js";
import { itWithEtcd } from "./harness/real-etcd.js";

const WAIT_MS = 90_000;

const PYTHON = process.env["OPENSTACK_PYTHON"] ?? "";

describe("programs written for etcd (need .ci/install and .ci/env) @long", function () {
  this.timeout(400_000);
  let cluster: KeyspaceCluster;
  let patroni: PatroniCluster | undefined;
  let endpoint = "";

  before(function () {
    if (!existsSync(PYTHON) || !existsSync(PACKAGES)) this.skip();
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

  /** Adds a user for Patroni's keys alone. */
  async function enableAuth(): Promise<void> {
    for (const name of ["root", "patroni"]) {
      await call(endpoint, "auth/user/add", { name, password: "secret" });
      await call(endpoint, "auth/role/add", { name });
      await call(endpoint, "auth/user/grant", { user: name, role: name });
    }
    const perm = { permType: "READWRITE", key: base64("/service/"), range_end: base64("/service0") };
    await call(endpoint, "auth/role/grant", { name: "patroni", perm });
    await call(endpoint, "auth/enable", {});
  }

  async function logIn(): Promise<RequestInit> {
    const { token } = await call(endpoint, "auth/authenticate", { name: "root", password: "secret" });
    return { headers: { authorization: String(token) } };
  }

  async function setTokenTtl(tokenTtlMs: number): Promise<void> {
    const { keyspaces } = await cluster.admin();
    await keyspaces.configure((await keyspaces.describe("default"))!, { tokenTtlMs });
  }

  /** Resolves when all tokens that were issued so far have expired. */
  async function untilTokensExpire(): Promise<void> {
    const login = await logIn();
    const read = async () => (await post(endpoint, "kv/range", { key: base64("k") }, login)).text();
    await until("a token expires", async () => (await read()).includes("invalid auth token"), WAIT_MS);
  }

  itWithEtcd("etcd's Go client keeps its watches and its lock across a token's expiry", async () => {
    await enableAuth();
    await setTokenTtl(6_000);
    const start = (line: string) => {
      const child = spawn(
        "etcdctl",
        `--endpoints ${endpoint} --user patroni:secret --dial-timeout 30s ${line}`.split(" "),
      );
      const said = { out: "", err: "" };
      child.stdout.on("data", (text) => (said.out += String(text)));
      child.stderr.on("data", (text) => (said.err += String(text)));
      return { child, said, prints: (text: string) => until(text, async () => said.out.includes(text), WAIT_MS) };
    };
    const [watch, lock] = [start("watch --interactive"), start("lock --ttl 8 /service/lock")];
    const putAndSee = async (key: string, value: string) => {
      await call(endpoint, "kv/put", { key: base64(`/service/${key}`), value: base64(value) }, await logIn());
      await watch.prints(value);
    };
    const locks = { key: base64("/service/lock/"), range_end: base64("/service/lock0") };
    const holders = async () => (await call(endpoint, "kv/range", locks, await logIn()))["count"];
    try {
      watch.child.stdin.write("watch --rev 1 /service/a\n");
      await putAndSee("a", "v1");
      await lock.prints("/service/lock/");
      await untilTokensExpire();
      await putAndSee("a", "v2");
      watch.child.stdin.write("watch --rev 1 /service/b\n"); // on the same stream
      await putAndSee("b", "v3");
      await untilTokensExpire();
      await putAndSee("a", "v4");
      assert.deepEqual(watch.said.out.match(/v\d/g), ["v1", "v2", "v3", "v4"]);
      assert.equal(await holders(), "1");
      lock.child.kill("SIGINT"); // it unlocks, at first with its expired token
      assert.deepEqual(await once(lock.child, "close"), [0, null]);
      assert.match(lock.said.err, /invalid auth token/);
      assert.equal(await holders(), undefined);
    } finally {
      for (const { child } of [watch, lock]) child.kill("SIGKILL");
    }
  });

  it("etcd3gw and tooz read, watch, lock and track group members", async () => {
    const script = fileURLToPath(new URL("etcd-clients/openstack.py", import.meta.url));
    for (const library of ["etcd3gw", "tooz"]) {
      const options = { env: {}, timeout: WAIT_MS };
      assert.equal((await promisify(execFile)(PYTHON, [script, library, endpoint], options)).stdout, "ok\n");
    }
  });

  it("Patroni keeps its primary through a rolling restart and revoked and expired tokens, then fails over (needs PostgreSQL)", async function () {
    if (!hasPostgres) this.skip();
    await enableAuth();
    const pg = (patroni = new PatroniCluster({
      hosts: cluster.readyEndpoints,
      username: "patroni",
      password: "secret",
    }));
    const leaderKey = async () =>
      (await call(endpoint, "kv/range", { key: base64("/service/pg/leader") }, await logIn()))["kvs"];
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
    await call(endpoint, "auth/user/changepw", { name: "patroni", password: "secret" }, await logIn());
    await until("Patroni notices", async () => pg.log.includes("Invalid auth token"), WAIT_MS);
    await awaitRenewals();
    await setTokenTtl(5_000);
    await awaitRenewals();
    const logins = () => pg.log.split("Trying to authenticate").length;
    for (let round = 0; round < 3; round++) {
      const seen = logins();
      await untilTokensExpire();
      await awaitRenewals();
      assert.ok(logins() > seen);
    }
    assert.deepEqual(await leaderKey(), before);
    assert.doesNotMatch(pg.log, /demot/i);
    assert.equal(await pg.sql("b", "select pg_is_in_recovery()"), "t");

    await pg.crash("a");
    await until("the standby is promoted", async () => pg.log.includes("I am (b), the leader with the lock"), WAIT_MS);
    await until("it accepts writes", () => pg.sql("b", "insert into t values (2)"), WAIT_MS);
    assert.equal(await pg.sql("b", "select sum(n) from t"), "3");
  });
});
