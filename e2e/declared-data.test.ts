/** RheaData in the file of a local cluster and through `rheactl`, for the native store and a keyspace. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import type { LocalCluster } from "@rhea/operator/env-node";
import { Connection } from "./harness/etcd-connection.js";
import { OperatedCluster, resource } from "./harness/local-cluster.js";
import { PROGRAMS } from "./harness/process.js";

const WAIT_MS = 60_000;

const data = (name: string, spec: object) =>
  resource("RheaData", name, { clusterName: "demo", prefix: `${name}/`, ...spec });
const yaml = (objects: readonly object[]) => objects.map((each) => JSON.stringify(each)).join("\n---\n");
const manyKeys = (length: number) => Object.fromEntries(Array.from({ length }, (_, index) => [`k${index}`, ""]));
const BASE = [
  resource("RheaCluster", "demo", { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } }),
  ...["open", "locked"].map((name) => resource("RheaKeyspace", name, { clusterName: "demo" })),
];

describe("declared data", function () {
  this.timeout(2 * WAIT_MS);
  let cluster: LocalCluster, kv: RheaClient, open: Connection, locked: Connection;
  const local = new OperatedCluster();
  const save = (...objects: object[]) => local.write(...BASE, ...objects);
  const stored = async (prefix: string) => (await kv.scan({ prefix })).map(({ key, value }) => [key, value].join("="));
  /** Returns the exit code and both outputs. */
  const rheactl = (line: string, input: readonly object[] = [], env = {}) =>
    new Promise<string>((resolve) => {
      const target = line.includes("--pd") ? [] : ["--data-dir", cluster.dataDir];
      const options = { env: { ...process.env, RHEA_CACHE_DIR: "", ...env } };
      execFile(process.execPath, [PROGRAMS.rheactl, ...target, ...line.split(" ")], options, (error, out, err) =>
        resolve(`${error?.code ?? 0} ${out}${err}`),
      ).stdin?.end(yaml(input));
    });

  before(async () => {
    save();
    kv = await local.start();
    cluster = local.operator;
    const address = cluster.status().processes.at(-1)!.etcdAddress!;
    [open, locked] = [new Connection(address, "open"), new Connection(address, "locked")];
  });
  after(async () => {
    await local.close();
    for (const each of [open, locked]) each.close();
  });

  it("a local cluster follows its file, corrects drift, and keeps the keys of a removed document", async () => {
    const both = (values: object) => [
      data("app", { data: values, deletionPolicy: "Delete" }),
      data("etcd", { data: values, keyspaceName: "open" }),
    ];
    for (const values of [{ a: "1", b: "1" }, { a: "2" }]) {
      save(...both(values));
      await cluster.ready(WAIT_MS);
    }
    await Promise.all([kv.delete("app/a"), open.put("etcd/a", Buffer.from("x"))]);
    await cluster.until(
      "drift is corrected",
      WAIT_MS,
      () => local.events.filter((line) => line.includes("corrected drift")).length === 2,
    );
    assert.match(await rheactl("apply -f -", both({})), /^1 .*managed by the local cluster's file/);
    save(data("gone", { keyspaceName: "absent", sources: [] }));
    await cluster.until("the keyspace is missed", WAIT_MS, ({ problems }) => /gone: .*absent/.test(problems.join()));
    save();
    await cluster.ready(WAIT_MS);
    assert.deepEqual(
      [await stored("app/"), await open.get("etcd/a"), await open.get("etcd/b")],
      [["app/a=2"], "2", undefined],
    );
    assert.equal(
      await rheactl("apply -f -", both({ a: "2" })),
      "0 RheaData app: 1 adopted\nRheaData etcd: 1 adopted\n",
    );
  });

  it("a local cluster keeps history and rules while its file declares them", async () => {
    await kv.put("flags/old", "x");
    save(data("flags", { history: {}, values: [{ keys: "*", schema: { type: "integer" } }] }));
    await cluster.ready(WAIT_MS);
    assert.ok(local.events.includes('RheaData flags: 1 existing key breaks the rules: "flags/old" (rule "*")'));
    await assert.rejects(kv.put("flags/a", "x"), { code: "POLICY_VIOLATION" });
    for (const value of ["1", "2"]) await kv.put("flags/a", value);
    assert.equal((await kv.history("flags/a")).length, 2);
    save();
    await cluster.ready(WAIT_MS);
    await kv.put("flags/a", "x");
  });

  it("rheactl shows, applies and deletes a document without printing its Secret", async () => {
    const documents = (mode: string) => [
      data("ci", { data: { mode }, sources: [{ secretRef: { name: "db" }, prefix: "db/" }], deletionPolicy: "Delete" }),
      { apiVersion: "v1", kind: "Secret", metadata: { name: "db" }, stringData: { password: `hunter-${mode}` } },
    ];
    assert.doesNotMatch(await rheactl("apply -o json -f -", documents("a")), /hunter/);
    assert.equal(
      await rheactl("diff --exit-code -f -", documents("b")),
      "1 RheaData ci\n- ci/db/password (value hidden)\n+ ci/db/password (value hidden)\n- ci/mode: a\n+ ci/mode: b\n",
    );
    assert.deepEqual(await stored("ci/"), ["ci/db/password=hunter-a", "ci/mode=a"]);
    assert.equal(await rheactl("apply --delete -f -", documents("a")), "0 RheaData ci: 2 deleted\n");
    assert.deepEqual(await stored("ci/"), []);
  });

  it("rheactl takes a folder, with a source in a subfolder @long", async () => {
    const git = join(local.folder, "git");
    mkdirSync(join(git, "sources"), { recursive: true });
    writeFileSync(join(git, "data.yaml"), yaml([data("dir", { sources: [{ configMapRef: { name: "c" } }] })]));
    const source = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "c" }, data: { a: "1" } };
    writeFileSync(join(git, "sources/c.json"), JSON.stringify(source));
    assert.match(await rheactl(`diff -f ${git}`), /SourceMissing/);
    assert.equal(await rheactl(`apply -Rf ${git}`), "0 RheaData dir: 1 created\n");
    assert.deepEqual(await stored("dir/"), ["dir/a=1"]);
  });

  it("rheactl writes nothing if a document may be for another cluster", async () => {
    const right = data("right", { data: { a: "1" } });
    assert.match(
      await rheactl("apply -f -", [right, data("wrong", { clusterName: "prod", sources: [] })]),
      /CLUSTER_MISMATCH.*prod, but this is demo/,
    );
    assert.match(await rheactl(`--pd ${cluster.status().pd.join()} apply -f -`, [right]), /pass --cluster-name/);
    assert.deepEqual(await stored("right/"), []);
  });

  it("an object may fill a transaction, and no more", async () => {
    const sized = (extra: number) => [
      data("big", { data: manyKeys(1_022 + extra) }),
      data("big", { data: manyKeys(126 + extra), keyspaceName: "open" }),
    ];
    assert.equal(await rheactl("apply -f -", sized(0)), "0 RheaData big: 1022 created\nRheaData big: 126 created\n");
    assert.match(
      await rheactl("apply -f -", sized(1)),
      /^1 .*TooLarge.*1025 keys.*1024.*TooLarge.*129 keys.*maxTxnOps/,
    );
  });

  it("an object in a keyspace may be as large as its maxRequestBytes @long", async () => {
    const apply = (bytes: number) => {
      const value = "v".repeat(bytes / 3);
      return rheactl("apply -f -", [data("wide", { keyspaceName: "open", data: { a: value, b: value, c: value } })]);
    };
    for (const bytes of [1_800_000, 3_000_000]) assert.match(await apply(bytes), /^1 .*TooLarge.*maxRequestBytes/);
    assert.match(await rheactl("keyspace set open --max-request-bytes 4Mi"), /^0/);
    assert.equal(await apply(3_000_000), "0 RheaData wide: 3 created\n");
  });

  it("rheactl logs in to a keyspace with auth on @long", async () => {
    await locked.send("UserAdd", { name: "root", password: "secret" });
    await locked.send("UserGrantRole", { user: "root", role: "root" });
    await locked.send("AuthEnable", {});
    const documents = [data("auth", { keyspaceName: "locked", data: { a: "1" } })];
    assert.match(await rheactl("apply -f -", documents), /has auth on: set RHEA_ETCD_USER/);
    assert.equal(
      await rheactl("apply -f -", documents, { RHEA_ETCD_USER: "root:secret" }),
      "0 RheaData auth: 1 created\n",
    );
  });

  it("rheactl continues a scan with a transaction, and with a watch of previous values @long", async () => {
    await kv.put("list/a", "old");
    const versionOf = async () => (await kv.getEntry("list/a"))!.version;
    const listed = await rheactl("scan --prefix list/ --for-watch --previous --for-transaction");
    const [, position = "", token = ""] = /^0 list\/a\told\n(\S+)\t(\S+)\n$/.exec(listed) ?? assert.fail(listed);
    const [before, txn] = [await versionOf(), `txn range ${token} get list/a put list/a new --with-version`];
    assert.equal(await rheactl(txn), `0 list/a\t${before}\told\nlist/a\t${await versionOf()}\n`);
    assert.match(await rheactl(txn), /^1 .*check 1, of "list\/"/);
    assert.match(await rheactl(`watch --from ${position} --previous --limit 1`), /^0 .*old/s);
  });

  it("rheactl writes on the condition of a version or a lock @long", async () => {
    await kv.put("if/a", "1");
    const { version } = (await kv.getEntry("if/a"))!;
    assert.equal(await rheactl("get if/a --with-version"), `0 ${version}\n1\n`);
    assert.match(await rheactl(`put if/a 2 --version ${version}`), /^2 .*--if-version/);
    assert.match(await rheactl(`del --prefix if/ --if-version ${version}`), /^2 .*exactly one key/);
    assert.equal(await rheactl(`put if/a 2 --if-version ${version}`), "0 ");
    for (const line of ["put if/a 3", "del if/a"])
      assert.match(await rheactl(`${line} --if-version ${version}`), /^1 .*CONDITION_FAILED/);
    const lock = kv.lock("if/lock", { leaseMs: 60_000 });
    await lock.lock();
    const locked = `txn locked if/lock ${lock.fencingToken}`;
    assert.match(await rheactl(`${locked} version if/a ${version} del if/a`), /^1 .*check 2, of "if\/a"/);
    assert.equal(await rheactl(`${locked} put if/b 1`), "0 ");
    assert.deepEqual(await stored("if/"), ["if/a=2", "if/b=1"]);
    await lock.unlock();
  });

  it("rheactl txn writes only if every check passes @long", async () => {
    await kv.put("txn/a", "1");
    const line = "txn check txn/a 1 absent txn/b get txn/a get txn/b del txn/a put txn/b";
    assert.match(await rheactl(line), /^2 .*the last operation has no value/);
    assert.equal(await rheactl(`${line} 2`), "0 txn/a\t1\ntxn/b\n");
    assert.match(await rheactl(`${line} 3`), /^1 .*a check failed/);
    assert.deepEqual(await stored("txn/"), ["txn/b=2"]);
  });
});
