/** Users' quotas and usage on real processes with TLS, managed with rheactl. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { GATEWAY_URI, RheaError, silentLogger, type TlsFiles } from "@rhea/common";
import { describeCertificate } from "@rhea/operator";
import { TenantMetrics } from "@rhea/operator/kubernetes";
import { metricsOf } from "./harness/probes.js";
import { PROGRAMS, rheactlOutput, run, until } from "./harness/process.js";
import { PD, STORES, TlsCluster } from "./harness/tls-cluster.js";

const WAIT_MS = 60_000;
const TOKEN = "prometheus";
const MIB = 2 ** 20;
const VALUE = Buffer.alloc(50_000);
let longestBytes = VALUE.length;
/** Above the quota, only a put that grows a value is refused. */
const longerValue = () => Buffer.alloc(++longestBytes);
const OVER = { code: "QUOTA_EXCEEDED", message: /user \w+ stores [\d.]+ MiB, and its quota is 2(\.0)? MiB/ };

/** `user` is over its quota, and a region begins at ads/m. */
async function acceptsOnlyShorterValues(root: RheaClient, user: RheaClient): Promise<void> {
  const [low, high] = ["ads/low", "ads/top"];
  const writes: ((a: string, b: string) => Promise<unknown>)[] = [
    (a, b) => user.atomic().put(low, a).put(high, b).commit(),
    (a, b) =>
      user.transaction(async (tx) => {
        await tx.get(low);
        tx.put(low, a);
        tx.put(high, b);
      }),
    (a, b) =>
      user.compareAndPutAll([
        { key: low, expect: "long", update: a },
        { key: high, expect: "long", update: b },
      ]),
    (a, b) =>
      user.putAll([
        { key: low, value: a },
        { key: high, value: b },
      ]),
    async (a, b) => [await user.getAndPut(low, a), await user.compareAndPut(high, "long", b)],
    async (a, b) => {
      const results = await Promise.allSettled([user.put(low, "x"), user.put(low, a), user.put(high, b)]);
      for (const result of results) if (result.status === "rejected") throw result.reason;
    },
  ];
  const values = async () => (await root.multiGet([low, high])).map(String);
  for (const [at, write] of writes.entries()) {
    const reset = () => root.atomic().put(low, "long").put(high, "long").commit().then(values);
    for (const [a, b] of [
      ["longer", "b"],
      ["a", "longer"],
    ] as const) {
      await reset();
      await assert.rejects(write(a, b), OVER);
      const now = await values();
      assert.ok(at < 3 ? now.join() === "long,long" : !now.includes("longer"), now.join());
    }
    await reset();
    await write("a", "same");
    assert.deepEqual(await values(), ["a", "same"]);
  }
  await assert.rejects(user.merge(high, ""), OVER);
  await root.atomic().delete(low).delete(high).commit();
}

describe("a user's quota", function () {
  this.timeout(240_000);
  const cluster = new TlsCluster();
  let root: RheaClient;
  let rootFiles: TlsFiles;
  const rheactl = (line: string, files = rootFiles) => rheactlOutput(cluster.rheactlArgs(files, line));
  const refusalOf = async (line: string, files = rootFiles) =>
    (await run(PROGRAMS.rheactl, cluster.rheactlArgs(files, line), { timeoutMs: WAIT_MS })).err;
  const isAccepted = (put: Promise<unknown>) =>
    put.then(
      () => true,
      (error: unknown) => (RheaError.from(error).code === OVER.code ? false : assert.fail(String(error))),
    );
  const usageOf = async (name: string) => (await root.admin.userUsage()).find((one) => one.name === name)!;

  async function addUser(name: string): Promise<RheaClient> {
    await root.admin.putUser({ name, grants: [{ prefix: `${name}/`, access: "write" }], quotaBytes: 2 * MIB });
    await cluster.untilKnown(name);
    return cluster.connect("client", name);
  }

  /** Returns the number of keys that were accepted. */
  async function fill(kv: RheaClient, name: string): Promise<number> {
    let count = 0;
    while (await isAccepted(kv.put(`${name}/data/${count}`, VALUE))) count++;
    return count;
  }

  /** Near the quota, a count may lift a refusal that came from an estimate. */
  async function exceedFar(kv: RheaClient, name: string): Promise<void> {
    await root.put(`${name}/far-above`, Buffer.alloc(2 * MIB));
    const namesNewUsage = (error: unknown) => /stores ([3-9]|\d\d)\.\d MiB/.test(String(error));
    const isRefused = () => kv.put(`${name}/data/0`, longerValue()).then(() => false, namesNewUsage);
    await until("the stores know the new usage", isRefused, WAIT_MS);
  }

  before(async () => {
    const tokenFile = cluster.dataDir("token");
    writeFileSync(tokenFile, `${TOKEN}\n`);
    for (const member of [PD, ...STORES]) cluster.flags[member] = ["--metrics-token-file", tokenFile];
    root = await cluster.open();
    rootFiles = await cluster.certificate("admin", "root");
  });
  after(() => cluster.close());

  it("stops its growing puts and new locks alone, until it has deleted keys", async () => {
    const [ads, other] = [await addUser("ads"), await addUser("other")];
    await ads.put("ads/lease", "", { ttlMs: WAIT_MS });
    const lock = ads.lock("ads/lock", { leaseMs: WAIT_MS });
    await lock.lock();
    const count = await fill(ads, "ads");
    assert.ok(count > 20, `refused after ${count} puts`);
    await exceedFar(ads, "ads");
    await root.admin.addOperation({
      kind: "split",
      regionId: (await root.admin.regions({ prefix: "ads/" })).routes[0]!.region!.regionId,
      splitKey: "ads/m",
    });
    await until("a split", async () => (await root.admin.regions({ prefix: "ads/" })).routes.length === 2, WAIT_MS);
    for (const write of [
      () => ads.put("ads/a", ""),
      () => Promise.all([ads.put("ads/b", ""), ads.put("ads/c", "")]),
      () =>
        ads.putAll([
          { key: "ads/a", value: "" },
          { key: "ads/z", value: "" },
        ]),
      () => ads.atomic().put("ads/a", "").put("ads/z", "").commit(),
      () => ads.transaction((tx) => tx.put("ads/a", "")),
      () => ads.lock("ads/new", { leaseMs: WAIT_MS }).tryLock(),
      () => ads.lock("ads/new", { leaseMs: WAIT_MS }).lock(),
    ])
      await assert.rejects(write, OVER);
    await acceptsOnlyShorterValues(root, ads);
    const metrics = await metricsOf(cluster.address(PD, "status"), TOKEN);
    assert.match(metrics, /^rhea_pd_user_quota_used_ratio\{user="ads"\} [1-9]/m);
    assert.equal((await ads.scan({ prefix: "ads/" })).length, count + 2);
    await ads.renew("ads/lease", { ttlMs: WAIT_MS });
    assert.equal(await ads.lock("ads/lock", { leaseMs: WAIT_MS }).tryLock(), false);
    await lock.unlock();
    assert.ok((await ads.atomic().check("ads/z", undefined).delete("ads/data/0").delete("ads/y").commit()).ok);
    await other.put("other/a", "");
    await root.put("ads/from-admin", "");
    assert.deepEqual(
      (await other.admin.userUsage()).map(({ name }) => name),
      ["other"],
    );

    await ads.delete("ads/far-above");
    await ads.deleteRange({ prefix: "ads/data/" });
    await until("puts work again", () => isAccepted(ads.put("ads/a", "")), WAIT_MS);
  });

  it("is shown, like every tenant's name and load, only for the token or an administrator's certificate", async () => {
    const payroll = await addUser("payroll");
    const keyspace = await root.admin.keyspaces.create("orders");
    const [store = ""] = STORES;
    const pageOf = (member: string, token?: string) => metricsOf(cluster.address(member, "status"), token);
    const both = /tenant="payroll"[^]*tenant="orders"/;
    await until("the store names both tenants", async () => both.test(await pageOf(store, TOKEN)), WAIT_MS);
    for (const member of [PD, store]) {
      const page = await pageOf(member);
      assert.match(page, /^rhea_\w+_feature_level \d/m);
      assert.doesNotMatch(page, /payroll|orders/);
      assert.equal(await pageOf(member, "other"), "the bearer token is wrong\n");
    }
    await assert.rejects(payroll.admin.tenantLoads(cluster.address(store)), { code: "PERMISSION_DENIED" });

    const operator = new TenantMetrics();
    operator.track({ namespace: "rhea", name: "demo" }, () => ({ ...root.admin, close: () => undefined }));
    const page = await operator.scrape(silentLogger);
    const labels = 'namespace="rhea",rheakv_io_cluster="demo"';
    for (const series of [
      `rhea_pd_user_quota_bytes{${labels},user="payroll"} ${2 * MIB}`,
      `rhea_store_tenant_weight{${labels},pod="${store}",kind="keyspace",tenant="orders"} 1`,
    ])
      assert.ok(page.includes(`\n${series}\n`), page);
    await root.admin.keyspaces.delete(keyspace);
  });

  it("holds without PD and after a restart of everything, and ends when it is raised @long", async () => {
    const kv = await addUser("logs");
    await fill(kv, "logs");
    await exceedFar(kv, "logs");
    await cluster.processes.get(PD)!.stop("SIGKILL");
    await assert.rejects(kv.put("logs/a", ""), OVER);
    await cluster.start([PD]);
    await until(
      "PD knows the usage again",
      async () => {
        await assert.rejects(kv.put("logs/a", ""), OVER);
        return (await usageOf("logs")).isOverQuota;
      },
      WAIT_MS,
    );
    for (const store of STORES) await cluster.processes.get(store)!.stop("SIGKILL");
    await cluster.start(STORES);
    await until("the stores refuse again", async () => !(await isAccepted(kv.put("logs/a", ""))), WAIT_MS);
    await rheactl("user set logs --quota 1Gi");
    await until("puts work again", () => isAccepted(kv.put("logs/a", "")), WAIT_MS);
  });

  it("is managed and shown by rheactl @long", async () => {
    assert.equal(
      await rheactl("user add billing --write billing/ --read prices/ --quota 10Mi"),
      'user billing added: write "billing/", read "prices/", quota 10.0 MiB\n',
    );
    await root.putAll(
      ["billing/a/1", "billing/a/2", "billing/b/1", "prices/1"].map((key) => ({ key, value: "x".repeat(89) })),
    );
    await cluster.untilKnown("billing");
    const dir = cluster.dataDir("billing");
    const billing = { caFile: `${dir}/ca.crt`, certFile: `${dir}/tls.crt`, keyFile: `${dir}/tls.key` };
    const issue = `user issue billing ${dir} --ca-key ${await cluster.caKeyFile()}`;
    assert.match(
      await refusalOf(`user issue billing ${dir} --ca-key ${rootFiles.keyFile}`),
      /belongs to no certificate/,
    );
    const [url, gatewayDir] = ["https://127.0.0.1:1", cluster.dataDir("gateway")];
    const renew = `${issue} --gateway-dir ${gatewayDir}`;
    await rheactl(`${renew} --gateway ${url}`);
    assert.match(await refusalOf(issue), /the gateway needs a current certificate/);
    assert.match(await refusalOf(issue.replace("issue billing", "issue ads")), /another's certificate/);
    assert.match(await refusalOf("user add all --write="), /add --all-keys/);
    assert.match(await refusalOf("user add all --write all/ --all-keys"), /--all-keys needs/);
    assert.match(
      await rheactl("du", billing),
      /^SIZE +KEYS +PREFIX\n300 B +3 +billing\/\n200 B +2 +billing\/a\/\n100 B +1 +billing\/b\/\n97 B +1 +prices\/\n$/,
    );
    assert.match(await refusalOf("du other/", billing), /PERMISSION_DENIED/);
    assert.match(await refusalOf("user set billing --quota 1Ti", billing), /PERMISSION_DENIED/);
    assert.match(await refusalOf("user add billing --write x"), /ALREADY_EXISTS/);
    await until("its usage is counted", async () => (await usageOf("billing")).keys === 3, WAIT_MS);
    assert.match(
      await rheactl("user list", billing),
      /\nbilling +3 +300 B +10(\.0)? MiB +0% +write "billing\/", read "prices\/"\n$/,
    );

    await rheactl("user delete billing");
    await rheactl("user add billing --write billing/");
    assert.match(await refusalOf("get billing/a/1", billing), /is revoked/);
    await rheactl(renew);
    const read = (path: string) => readFileSync(path, "utf8");
    assert.deepEqual(
      [read(`${dir}/endpoints`), JSON.parse(read(`${gatewayDir}/users.json`))],
      [url, [{ name: "billing" }]],
    );
    const [own, gateways] = [billing.certFile, `${gatewayDir}/user-billing.crt`].map((file) =>
      describeCertificate(read(file)),
    );
    assert.deepEqual(gateways?.uris, [...(own?.uris ?? []), GATEWAY_URI]);
    assert.ok(gateways.notBeforeMs >= (own?.notBeforeMs ?? Infinity));
    const kv = await connect({ credentialsDir: dir, timeoutMs: WAIT_MS });
    await until("the new user is known", () => kv.containsKey("billing/a/1").catch(() => false), WAIT_MS);
    await kv.close();
  });

  it("is refused with any field that PD would not keep, and where the operator would undo it", async () => {
    const setUser = (fields: object) => root.admin.setClusterConfig({ users: { list: [{ name: "x", ...fields }] } });
    await assert.rejects(setUser({ quota: 1 }), /quota is not supported: use quotaBytes/);
    await assert.rejects(setUser({ team: "a" }), /team is not supported/);
    await assert.rejects(setUser({ quotaBytes: 1.5 }), /quotaBytes/);
    await root.admin.setClusterConfig({ repair: "operator" });
    await assert.rejects(root.admin.putUser({ name: "x" }), { code: "OPERATION_REFUSED", message: /RheaUser/ });
    await root.admin.setClusterConfig({ repair: "pd" });
  });

  it("comes back from a backup, with the usage @long", async () => {
    const kv = await addUser("saved");
    const count = await fill(kv, "saved");
    await exceedFar(kv, "saved");
    const backup = cluster.dataDir("backup");
    await rheactl(`backup run --once --to ${backup}`);
    for (const member of [PD, ...STORES]) await cluster.processes.get(member)!.stop("SIGKILL");
    for (const member of [PD, ...STORES]) rmSync(cluster.dataDir(member), { recursive: true });
    root = await cluster.open();
    await rheactl(`restore --from ${backup} --yes`);
    await until("the usage is counted", async () => (await usageOf("saved")).keys === count + 1, WAIT_MS);
    const restored = await cluster.connect("client", "saved");
    await until(
      "puts are refused",
      async () => !(await isAccepted(restored.put("saved/data/0", longerValue()))),
      WAIT_MS,
    );
  });
});
