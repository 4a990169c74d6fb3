/**
 * `rheactl backup` and `restore` on real processes. The tests share a source cluster, and each uses keys of its own.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, readdirSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { hasSeaweedFs, startSeaweedFs, folderPerSuite, type SeaweedFs } from "@rhea/testkit";
import { pointAfter } from "./harness/backup-agent.js";
import { HandCluster, freeAddresses } from "./harness/hand-cluster.js";
import { PROGRAMS, killAll, launch, run, until, rheactlOutput } from "./harness/process.js";
import { etcdctl, itWithEtcd } from "./harness/real-etcd.js";
import { PD, TlsCluster, tlsFlags } from "./harness/tls-cluster.js";

const HOUR_MS = 3_600_000;
const MEMBERS = ["pd-0", "store-0"];
const NO_KEYS = { added: 0, changed: 0, deleted: 0, unchanged: 0, kept: 0 };

/** Command lines are split at blanks. */
function rheactlWith(flags: readonly string[]) {
  const argsOf = (line: string) => [...flags, "--timeout", "60s", "-o", "json", ...line.split(" ")];
  const attempt = (line: string) => run(PROGRAMS.rheactl, argsOf(line), { timeoutMs: 90_000 });
  return {
    launch: (line: string) => launch(PROGRAMS.rheactl, argsOf(line)),
    run: async <T = Record<string, unknown>>(line: string) => JSON.parse(await rheactlOutput(argsOf(line))) as T,
    refuses: async (line: string, pattern: RegExp): Promise<void> => {
      const { code, err } = await attempt(line);
      assert.notEqual(code, 0);
      assert.match(err, pattern);
    },
  };
}

async function startCluster(folder: string, name: string, pdFlags: readonly string[] = []) {
  const [pd = "", store = "", etcd = ""] = await freeAddresses(3);
  const hand = new HandCluster(folder, name, 1);
  const auditFile = (member: string) => join(folder, `${name}-${member}.audit`);
  const auditTo = (member: string) => ["--audit.enabled", "--audit.file", auditFile(member)];
  const auditLog = () => MEMBERS.map((member) => readFileSync(auditFile(member), "utf8")).join("");
  hand.flags["pd-0"] = ["--replicas", "1", ...auditTo("pd-0"), ...pdFlags];
  hand.storeFlags = ["--etcd.address", etcd, ...auditTo("store-0")];
  await hand.start(MEMBERS, { "pd-0": pd, "store-0": store });
  return { ...rheactlWith(["--pd", pd]), kv: await hand.client(), etcd, auditLog, close: () => hand.close() };
}

async function contentOf(kv: RheaClient, prefix = ""): Promise<string[]> {
  return (await kv.scan({ prefix })).map(({ key, value }) => `${key.toString("latin1")}=${value.toString("latin1")}`);
}

describe("backup and restore", function () {
  this.timeout(240_000);
  const folder = folderPerSuite();
  let source: Awaited<ReturnType<typeof startCluster>>;
  const cleanups: (() => unknown)[] = [];
  let secured: TlsCluster | undefined;
  let seaweed: Promise<SeaweedFs> | undefined;
  before(async () => {
    // It needs about 15 s to warm up, which the other tests use.
    seaweed = hasSeaweedFs() ? startSeaweedFs() : undefined;
    source = await startCluster(folder(), "source");
    await source.run("split --key b --key n/2");
    await source.kv.putAll(Array.from({ length: 3_000 }, (_, i) => ({ key: `n/${i}`, value: `v${i}` })));
    await source.kv.put(Buffer.of(0xff, 0xff, 0xff), Buffer.of(0, 0xfe));
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0)) await cleanup();
  });
  after(async () => {
    await (await seaweed)?.close();
    await source.close();
    await secured?.close();
    await killAll();
  });

  itWithEtcd(
    "restores a cluster with its keyspaces, then one keyspace, and keeps a revoked user out @long",
    async () => {
      const [directory, root] = [folder("whole"), "--user root:secret"];
      await source.kv.put("expiring", "1", { ttlMs: HOUR_MS });
      const lease = (await etcdctl(source.etcd, "lease grant 600")).split(" ")[1] ?? "";
      const setup = ["user add root:secret", "user grant-role root root", "user add former:secret", "auth enable"];
      for (const line of [`put k old --lease ${lease}`, ...setup]) await etcdctl(source.etcd, line);
      const { id } = await source.run<{ id: string }>(`backup run --once --to ${directory}`);
      for (const line of ["put k new", "user delete former"]) await etcdctl(source.etcd, `${root} ${line}`);
      await source.run(`backup run --once --to ${directory}`);

      const target = await startCluster(folder(), "target", ["--await-restore"]);
      cleanups.push(target.close);
      const restore = `restore --from ${directory} --id ${id} --yes`;
      assert.equal((await target.run(`${restore} --skip-if-restored`))["result"], "restored");
      assert.deepEqual(await contentOf(target.kv), await contentOf(source.kv));
      const ttlMs = (await target.kv.ttl("expiring")) ?? 0;
      assert.ok(ttlMs > HOUR_MS / 2 && ttlMs <= HOUR_MS, `TTL ${ttlMs}`);
      await assert.rejects(etcdctl(target.etcd, "get k"), /user name is empty/);
      assert.equal(await etcdctl(target.etcd, `${root} user list`), "root\n");
      assert.match(await etcdctl(target.etcd, `${root} lease timetolive ${lease} --keys`), /keys\(\[k\]\)/);
      assert.equal(await etcdctl(target.etcd, `${root} put k later --prev-kv`), "OK\nk\nold\n");

      assert.equal((await target.run(`${restore} --skip-if-restored`))["result"], "already-restored");
      await target.refuses(restore, /the cluster has data, such as key/);
      await target.refuses(`${restore} --keyspace default`, /keyspace default exists/);
      assert.equal(await etcdctl(target.etcd, `${root} get k`), "k\nlater\n");
      const revision = async () => (await target.kv.admin.keyspaces.describe("default"))?.revision ?? 0;
      const served = await revision();
      await target.run(`${restore} --keyspace default --replace`);
      assert.equal(await etcdctl(target.etcd, `${root} get k`), "k\nold\n");
      assert.ok(served > 3.6e9 && (await revision()) > served);
      await target.run(`${restore} --keyspace default --as copy`);
      const copy = await target.kv.admin.keyspaces.describe("copy");
      assert.deepEqual([copy?.keys, copy?.leases, copy?.isAuthEnabled], [1, 1, true]);
    },
  );

  it("undoes a mistaken delete from a continuous archive @long", async () => {
    const { kv } = source;
    const directory = folder("continuous");
    const [status = ""] = await freeAddresses(1);
    const agent = source.launch(`backup run --to ${directory} --interval 200ms --status-listen ${status}`);
    cleanups.push(() => agent.stop("SIGTERM"));
    await agent.says(/archiving/, 60_000);
    const nextPoint = (sinceMs = Date.now()) =>
      until("a new point is archived", async () => {
        await kv.put("tick", "1");
        return pointAfter(status, sinceMs);
      });
    await kv.put("u/a", "1");
    await nextPoint();
    await kv.putAll(["u/b", "u/c"].map((key) => ({ key, value: "1" })));
    const restore = `restore --from ${directory} --prefix u/ --at ${await nextPoint()}`;
    await kv.deleteRange({ prefix: "u/" });
    await kv.putAll(["u/c", "u/d"].map((key) => ({ key, value: "2" })));
    await nextPoint();

    const { examples } = await source.run(`${restore} --replace --dry-run`);
    await source.refuses(`${restore} --dry-run`, /has data, such as key .*u\/c/);
    assert.deepEqual(examples, { added: ["u/a", "u/b"], changed: ["u/c"], deleted: ["u/d"] });
    await source.refuses(`${restore} --yes`, /has data, such as key .*u\/c/);
    await source.refuses(`${restore} --replace`, /not confirmed/);
    assert.deepEqual((await source.run(`${restore} --if-absent --yes`))["keys"], { ...NO_KEYS, added: 2, kept: 2 });
    assert.deepEqual(await contentOf(kv, "u/"), ["u/a=1", "u/b=1", "u/c=2", "u/d=2"]);
    await source.run(`${restore} --replace --yes`);
    assert.deepEqual(await contentOf(kv, "u/"), ["u/a=1", "u/b=1", "u/c=1"]);

    await kv.putAll(["u/a", "u/a\0", "u/ab", "u/d", "u/dd"].map((key) => ({ key, value: "3" })));
    const restoreKey = (key: string) => source.run(`${restore.replace("--prefix u/", `--key ${key}`)} --yes`);
    assert.deepEqual((await restoreKey("u/a"))["keys"], { ...NO_KEYS, changed: 1 });
    assert.deepEqual((await restoreKey("u/d"))["keys"], { ...NO_KEYS, deleted: 1 });
    await source.refuses(`${restore.replace("--prefix", "--key")} --yes`, /NOT_FOUND.*check its spelling/);
    assert.deepEqual(await contentOf(kv, "u/"), ["u/a=1", "u/a\0=3", "u/ab=3", "u/b=1", "u/c=1", "u/dd=3"]);
  });

  it("restores an archive that release 36656d43 wrote", async () => {
    const archive = new URL("../backup/src/repository/fixtures/release-36656d43", import.meta.url).href;
    const { kv, ...target } = await startCluster(folder(), "upgraded", ["--await-restore"]);
    cleanups.push(target.close);
    await target.run(`restore --from ${archive} --yes`);
    for (const line of [/"Pd\/SetRestore".*"end":true.*"outcome":"ok"/, /"keys":\[.*"outcome":"ok"/])
      await until(`the audit log has ${String(line)}`, async () => line.test(target.auditLog()));
    assert.deepEqual(await contentOf(kv), ["old/a=2", "old/ttl=1"]);
    assert.ok(((await kv.ttl("old/ttl")) ?? 0) > HOUR_MS / 2);
    const shop = await kv.admin.keyspaces.describe("shop");
    assert.deepEqual([shop?.keys, shop?.leases, shop?.isAuthEnabled], [1, 1, true]);
  });

  it("names a truncated object, and changes nothing", async () => {
    const directory = folder("damaged");
    await source.run(`backup run --once --to ${directory}`);
    const sizeOf = (name: string) => statSync(join(directory, name)).size;
    const [largest = ""] = readdirSync(directory, { recursive: true, encoding: "utf8" }).sort(
      (a, b) => sizeOf(b) - sizeOf(a),
    );
    truncateSync(join(directory, largest), sizeOf(largest) - 1);
    await source.refuses(`restore --from ${directory} --prefix n/ --to-prefix copy/ --yes`, new RegExp(largest));
    assert.deepEqual(await contentOf(source.kv, "copy/"), []);
  });

  (hasSeaweedFs() ? it : it.skip)(
    "restores an encrypted backup from S3 into three stores with TLS (needs weed)",
    async () => {
      const cluster = (secured = new TlsCluster());
      cleanups.push(() => Promise.all([...cluster.processes.values()].map((member) => member.stop("SIGKILL"))));
      const [s3, kv] = await Promise.all([seaweed, cluster.open()]);
      assert.ok(s3);
      const { env } = process;
      process.env = { ...env, ...s3.env };
      cleanups.push(() => (process.env = env));
      const location = (name: string) =>
        `s3://${s3.bucket}/prod --s3-endpoint ${s3.endpoint} --encryption-key-file ${folder(name)}`;
      for (const name of ["key", "wrong"]) writeFileSync(folder(name), randomBytes(32).toString("hex"));
      await source.kv.admin.setClusterConfig({
        users: { list: [{ name: "app", grants: [{ prefix: "n/", access: "read" }] }] },
      });
      await source.run(`backup run --once --to ${location("key")}`);

      const tls = tlsFlags(await cluster.certificate("admin", "root"), "--");
      const target = rheactlWith(["--pd", cluster.address(PD), ...tls]);
      await target.refuses(`restore --from ${location("wrong")} --yes`, /INVALID_CONFIG.*key/s);
      await target.run(`restore --from ${location("key")} --yes`);
      assert.deepEqual(await contentOf(kv), await contentOf(source.kv));
      assert.equal((await kv.admin.clusterInfo()).config?.replicas, 3);
      await cluster.untilKnown("app");
      const app = await cluster.connect("client", "app");
      assert.equal(String(await app.get("n/7")), "v7");
      await assert.rejects(app.put("n/7", "x"), { code: "PERMISSION_DENIED" });
    },
  );
});
