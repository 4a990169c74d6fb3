/** The way from etcd into a keyspace and back, through real processes. Runs the built programs. */
import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import type { Target } from "@rhea/cli";
import type { Admin, KeyspaceAdmin } from "@rhea/client";
import { connect, connectAdmin } from "@rhea/client/env-node";
import { suiteCluster, untilAllApplied } from "./harness/local-cluster.js";
import { killAll, launch, PROGRAMS, run, until } from "./harness/process.js";
import { contentOf, etcdctl, fillEtcd, itWithEtcd, startEtcd, stopEtcds } from "./harness/real-etcd.js";

// The await makes mocha import this file instead of requiring it, so it shares its modules with the commands that are
// loaded on demand.
const { runCli } = await import("@rhea/cli");

const ROOT = "--user root:rootpw";
const AUTH_SETUP = [
  "put /app/a 1",
  "put /private/b 2",
  "user add root:rootpw",
  "user grant-role root root",
  "user add app:äpp:pw",
  "user add cert --no-password",
  "role add app",
  "role grant-permission app --prefix read /app/",
  "user grant-role app app",
  "auth enable",
];

async function assertSameAccess(url: string): Promise<void> {
  assert.equal(await etcdctl(url, "get /app/a --user app:äpp:pw"), "/app/a\n1\n");
  assert.equal(await etcdctl(url, `user list ${ROOT}`), "app\ncert\nroot\n");
  for (const [line, why] of [
    ["get /private/b --user app:äpp:pw", /permission denied/],
    ["put /app/a 2 --user app:äpp:pw", /permission denied/],
    ["get /app/a --user app:wrong", /authentication failed/],
    ["get /app/a --user cert:any", /authentication failed/],
    ["get /app/a", /user name is empty/],
  ] as const)
    await assert.rejects(etcdctl(url, line), why);
}

describe("moving between etcd and a keyspace", function () {
  this.timeout(180_000);
  afterEach(() => Promise.all([killAll(), stopEtcds()]));
  const cluster = suiteCluster("moving");
  const at = (name: string) => join(cluster.folder, name);
  const flags = () => ["--pd", cluster.pd, "--timeout", "60s"];

  /** Runs `rheactl keyspace`, and `meanwhile` when it begins to load. Gives all that it says. */
  async function keyspace(line: string, meanwhile?: () => Promise<unknown>, input = ""): Promise<string> {
    const said = new PassThrough();
    const meddling = async (target: Target): Promise<Admin> => {
      const admin = connectAdmin(target);
      const create: KeyspaceAdmin["create"] = async (...args) => {
        await meanwhile?.();
        return admin.keyspaces.create(...args);
      };
      return { ...admin, keyspaces: { ...admin.keyspaces, create } };
    };
    const outside = { env: {}, cwd: "/", projectRoot: "/", stdin: Readable.from([input]), stdout: said, stderr: said };
    const time = { now: () => performance.now(), sleep: (ms: number) => setTimeout(ms) };
    const environment = { ...outside, ...time, isTerminal: false, connect, connectAdmin: meddling };
    await runCli([...flags(), "keyspace", ...line.split(" ")], environment);
    return text(said.end());
  }

  async function urlOf(name: string): Promise<string> {
    return (await launch(PROGRAMS.rheactl, [...flags(), "keyspace", "proxy", name]).says(/http:\S+(?=\n)/, 60_000))[0];
  }

  itWithEtcd("a snapshot goes in, comes back out, and etcd serves it @long", async () => {
    const [source] = await Promise.all([startEtcd(at("source")), cluster.start()]);
    const lease = await fillEtcd(source);
    const { revision, kvs } = await contentOf(source);
    await etcdctl(source, `snapshot save ${at("in.db")}`);
    assert.match(await keyspace(`restore a ${at("in.db")} --bump-revision 1000`), /serves 242 keys and 1 leases/);
    const url = await urlOf("a");
    assert.deepEqual(await contentOf(url), { revision: revision + 1_000, kvs });
    await assert.rejects(contentOf(url, revision), /has been compacted/);
    for (const line of ["put a1 later", "del a2"]) await etcdctl(url, line);
    await etcdctl(url, `snapshot save ${at("out.db")}`);
    const back = await startEtcd(at("back"), at("out.db"));
    for (const past of [0, revision + 1_000, revision + 1_001])
      assert.deepEqual(await contentOf(back, past), await contentOf(url, past));
    assert.match(await etcdctl(back, `lease timetolive ${lease} --keys`), /TTL\(600s\).*\[leased\]/);
    assert.match(await keyspace(`restore b ${at("out.db")} --keep-revision`), /serves 241 keys/);
    const restored = await urlOf("b");
    assert.deepEqual((await contentOf(restored, revision + 1_000)).kvs, kvs);
    await assert.rejects(contentOf(restored, revision), /has been compacted/);
    assert.match(await keyspace("list"), /\na +serving +\d+ +241 .*\nb +serving /);
    assert.match(await keyspace("delete b --yes"), /is deleted/);
  });

  itWithEtcd("a restored or imported copy admits and refuses the same callers as its source @long", async () => {
    const [etcd] = await Promise.all([startEtcd(at("source")), cluster.start()]);
    const { regionId } = JSON.parse(await keyspace("create own -o json")) as { regionId: number };
    for (const [name, url] of Object.entries({ etcd, rhea: await urlOf("own") })) {
      for (const line of AUTH_SETUP) await etcdctl(url, line);
      await etcdctl(url, `snapshot save ${at(`${name}.db`)} ${ROOT}`);
      assert.match(await keyspace(`restore ${name} ${at(`${name}.db`)}`), /^RESULT\n.*auth is on, with 3 users/);
      await assertSameAccess(await urlOf(name));
    }
    await assertSameAccess(await startEtcd(at("back"), at("rhea.db")));

    const from = `--from ${etcd} --from-user root:rootpw`;
    writeFileSync(at("passwords"), "root:other\n");
    assert.match(await keyspace(`import a ${from} --passwords-file ${at("passwords")}`), /^RESULT\n.*auth is on/);
    const imported = await urlOf("a");
    await assert.rejects(etcdctl(imported, `get /app/a ${ROOT}`), /authentication failed/);
    assert.match(await keyspace("passwd a root", undefined, "rootpw\n"), /has a new password/);
    await assertSameAccess(imported);

    const granting = () => etcdctl(etcd, `role grant-permission app --prefix read  ${ROOT}`);
    assert.match(await keyspace(`import b ${from}`, granting), /users or roles changed meanwhile/);
    const asReader = `import c --from ${etcd} --from-user app:äpp:pw`;
    assert.match(await keyspace(asReader), /PERMISSION_DENIED.*root role/);
    assert.match(await keyspace(`${asReader} --without-auth`), /need a snapshot[^]*full access/);
    assert.equal(await etcdctl(await urlOf("c"), "get /private/b"), "/private/b\n2\n");

    await untilAllApplied(cluster);
    await cluster.stop();
    const stores = join(cluster.dataDir, "stores");
    const replica = [join(stores, readdirSync(stores)[0] ?? ""), "region", String(regionId)];
    const { err } = await run(PROGRAMS.rheactl, [
      "offline",
      "data",
      "export",
      ...replica,
      "--snapshot",
      at("offline.db"),
    ]);
    assert.match(err, /saved 2 keys at revision 3/);
    await assertSameAccess(await startEtcd(at("salvaged"), at("offline.db")));
  });

  itWithEtcd("a running etcd is imported, unless it is written to meanwhile @long", async () => {
    const [source] = await Promise.all([startEtcd(at("source")), cluster.start()]);
    const lease = await fillEtcd(source);
    const { revision, kvs } = await contentOf(source);
    const leaseAt = (url: string) => etcdctl(url, `lease timetolive ${lease}`);
    await until("the lease has aged", async () => !/remaining\((600|599)s/.test(await leaseAt(source)), 30_000);
    assert.match(await keyspace(`import a --from 127.0.0.1:1,${source}`), /^RESULT\nkeyspace a serves 242 keys/);
    const imported = await urlOf("a");
    assert.deepEqual(await contentOf(imported), { revision: revision + 1, kvs });
    await etcdctl(imported, `snapshot save ${at("history.db")}`);
    for (const url of [imported, await startEtcd(at("back"), at("history.db"))])
      assert.deepEqual(await contentOf(url, 2), { revision: revision + 1, kvs: (await contentOf(source, 2)).kvs });
    assert.match(await leaseAt(imported), /TTL\(600s\)/);

    const from = `--from ${source}`;
    const doing = (line: string) => () => etcdctl(source, line);
    assert.match(await keyspace(`import b ${from}`, doing("put late 1")), /written to meanwhile.*is removed/);
    assert.match(await keyspace(`import c ${from} --force`, doing("del late")), /^WARNING: [^]* serves 243 keys/);
    assert.match(
      await keyspace(`import d ${from}`, doing(`lease revoke ${lease}`)),
      /^RESULT\nkeyspace d serves 241 keys and 0 leases/,
    );
    const pruned = await urlOf("d");
    assert.match(await leaseAt(pruned), /already expired/);
    assert.deepEqual((await contentOf(pruned, revision)).kvs, kvs);
    await assert.rejects(contentOf(await urlOf("c"), revision), /has been compacted/);
    assert.doesNotMatch(await keyspace("list"), /\nb +(serving|loading)/);

    assert.match(await keyspace(`import f ${from}`, doing("lease grant 600")), /granted a lease meanwhile.*is removed/);

    for (const line of ["user add root:secret", "user grant-role root root", "auth enable"])
      await etcdctl(source, line);
    assert.match(await keyspace(`import e ${from}`), /PERMISSION_DENIED.*--from-user/);
    assert.match(await keyspace(`import e ${from} --from-user root:secret`), /serves 241 keys.*auth is on/);
  });
});
