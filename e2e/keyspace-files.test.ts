/** The way from etcd into a keyspace and back, through real processes. Runs the built programs. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import type { Target } from "@rhea/cli";
import type { Admin, KeyspaceAdmin } from "@rhea/client";
import { connect, connectAdmin } from "@rhea/client/env-node";
import { suiteCluster } from "./harness/local-cluster.js";
import { killAll, launch, PROGRAMS, until } from "./harness/process.js";
import { contentOf, etcdctl, fillEtcd, itWithEtcd, startEtcd, stopEtcds } from "./harness/real-etcd.js";

// The await makes mocha import this file instead of requiring it, so it shares its modules with the commands that are loaded on demand.
const { runCli } = await import("@rhea/cli");

describe("moving between etcd and a keyspace", function () {
  this.timeout(180_000);
  afterEach(() => Promise.all([killAll(), stopEtcds()]));
  const cluster = suiteCluster("moving");
  const at = (name: string) => join(cluster.folder, name);
  const flags = () => ["--pd", cluster.running?.status().pd.join() ?? "", "--timeout", "60s"];

  /** Runs `rheactl keyspace`, and `meanwhile` when it has begun to load. Gives all that it says. */
  async function keyspace(line: string, meanwhile?: () => Promise<unknown>): Promise<string> {
    const said = new PassThrough();
    let done: Promise<unknown> | undefined;
    const meddling = async (target: Target): Promise<Admin> => {
      const admin = connectAdmin(target);
      const load: KeyspaceAdmin["load"] = async (...args) => {
        await (done ??= meanwhile?.() ?? Promise.resolve());
        return admin.keyspaces.load(...args);
      };
      return { ...admin, keyspaces: { ...admin.keyspaces, load } };
    };
    const outside = { env: {}, cwd: "/", projectRoot: "/", stdin: Readable.from([]), stdout: said, stderr: said };
    const time = { now: () => performance.now(), sleep: (ms: number) => setTimeout(ms) };
    const environment = { ...outside, ...time, isTerminal: false, connect, connectAdmin: meddling };
    await runCli([...flags(), "keyspace", ...line.split(" ")], environment);
    return text(said.end());
  }

  async function urlOf(name: string): Promise<string> {
    return (await launch(PROGRAMS.rheactl, [...flags(), "keyspace", "proxy", name]).says(/http:\S+(?=\n)/, 60_000))[0];
  }

  itWithEtcd("a snapshot goes in, comes back out, and etcd serves it", async () => {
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
    assert.match(await keyspace(`restore b ${at("out.db")}`), /serves 241 keys/);
    assert.match(await keyspace("list"), /\na +serving +\d+ +241 .*\nb +serving /);
    assert.match(await keyspace("delete b --yes"), /is deleted/);
  });

  itWithEtcd("a running etcd is imported, unless it is written to meanwhile", async () => {
    const [source] = await Promise.all([startEtcd(at("source")), cluster.start()]);
    const lease = await fillEtcd(source);
    const { revision, kvs } = await contentOf(source);
    const leaseAt = (url: string) => etcdctl(url, `lease timetolive ${lease}`);
    await until("the lease has aged", async () => !/remaining\((600|599)s/.test(await leaseAt(source)), 30_000);
    assert.match(await keyspace(`import a --from 127.0.0.1:1,${source}`), /^RESULT\nkeyspace a serves 242 keys/);
    const imported = await urlOf("a");
    assert.deepEqual(await contentOf(imported), { revision: revision + 1, kvs });
    assert.match(await leaseAt(imported), /TTL\(600s\)/);

    const from = `--from ${source}`;
    const doing = (line: string) => () => etcdctl(source, line);
    assert.match(await keyspace(`import b ${from}`, doing("put late 1")), /written to meanwhile.*is removed/);
    assert.match(await keyspace(`import c ${from} --force`, doing("del late")), /^WARNING: [^]* serves 243 keys/);
    assert.match(await keyspace(`import d ${from}`, doing(`lease revoke ${lease}`)), /^RESULT\nkeyspace d serves/);
    assert.doesNotMatch(await keyspace("list"), /\nb +(serving|loading)/);

    for (const line of ["user add root:secret", "user grant-role root root", "auth enable"])
      await etcdctl(source, line);
    assert.match(await keyspace(`import e ${from}`), /PERMISSION_DENIED.*--from-user/);
    assert.match(await keyspace(`import e ${from} --from-user root:secret`), /authentication on[^]* serves 241 keys/);
  });
});
