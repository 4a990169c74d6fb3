/** Live migrations from a real etcd, under etcd's Go client, its robustness model and kube-apiserver. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import {
  CONFIG_MAPS,
  assertDelivered,
  assertSameItems,
  configMap,
  list,
  watch,
  type ConfigMap,
  type WatchEvent,
} from "./etcd-judges/kube-apiserver/config-maps.js";
import { Apiserver, writeCredentials } from "./etcd-judges/kube-apiserver/server.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { killAll, until, type Running } from "./harness/process.js";
import { contentOf, itWithEtcd, stopEtcds } from "./harness/real-etcd.js";
import { Move, WAIT_MS } from "./migration/move.js";

const ROBUSTNESS = fileURLToPath(new URL("etcd-judges/etcd-robustness/run", import.meta.url));

async function assertFails({ ended }: Running, why: RegExp): Promise<void> {
  const { code, err } = await ended;
  assert.match(err, why);
  assert.notEqual(code, 0);
}

describe("a live migration from etcd @long", function () {
  this.timeout(2 * WAIT_MS);
  let cluster: KeyspaceCluster;
  let started: Move | undefined;

  /** Both sides get this many members. */
  async function start(members: number): Promise<Move> {
    cluster = new KeyspaceCluster();
    await cluster.open(members);
    return (started = await Move.start(cluster, "moved", members));
  }

  afterEach(async () => {
    started?.close();
    await stopEtcds();
    await cluster.close();
    await killAll();
  });

  const describeMoved = async () => (await cluster.admin()).keyspaces.describe("moved");
  const untilRevision = (revision: number) =>
    until(`revision ${revision}`, async () => ((await describeMoved())?.revision ?? 0) >= revision, WAIT_MS);

  itWithEtcd("keeps a Go client's writes, watches, password and lock, also through a killed cutover", async () => {
    const move = await start(1);
    await move.fill(1);
    await move.enableAuth();
    const workload = await move.startWorkload();
    const following = await move.follow();

    const killed: Running = move.rheactl("cutover", [
      "--switch",
      await move.asCommand(async () => killed.kill("SIGKILL")),
    ]);
    assert.equal((await killed.ended).code, "SIGKILL", killed.said());
    await assert.rejects(move.etcdctl("del /data/1"), /corrupt cluster/);
    const put = { method: "POST", body: '{"key": "YQ=="}' };
    assert.match(await (await fetch(`http://${move.keyspaceAddress}/v3/kv/put`, put)).text(), /follows an etcd/);
    assert.match((await move.rheactl("cutover", ["--undo"]).ended).out, /etcd takes writes/);
    await move.etcdctl("user add late:pw");

    const { sourceRevision } = await move.cutOver();
    assert.match((await following.ended).out, /is cut over/);
    await untilRevision(sourceRevision + 20);
    assert.ok((await workload.finish()).failed > 0);
    assert.equal(await move.etcdctl("user list", move.address), "app\nlate\nroot\n");
    await assertFails(move.rheactl("cutover", ["--undo"]), /serves already/);
    await assert.rejects(move.etcdctl("del /data/1"), /corrupt cluster/);
  });

  itWithEtcd("moves three members with auth and 200 MB, with the import killed midway", async () => {
    const move = await start(3);
    await move.fill(200);
    await move.enableAuth();
    const workload = await move.startWorkload();
    const killed = move.rheactl("import", ["--follow"]);
    await untilRevision(150);
    await killed.stop("SIGKILL");
    const partial = await describeMoved();
    assert.ok(partial !== undefined && partial.keys < 50_000);
    await move.follow();
    const { sourceRevision } = await move.cutOver();
    // These take longer than the lock's TTL.
    await untilRevision(sourceRevision + 1_200);
    await workload.finish();
    assert.equal((await describeMoved())?.id, partial.id);
    assert.match(await move.etcdctl("get /data/ --prefix --count-only -w fields", move.address), /"Count" : 50000/);
  });

  itWithEtcd("outlasts restarts of both sides, repeats compactions, and starts over after missing one", async () => {
    const move = await start(1);
    const following = await move.follow();
    await move.etcd.restart();
    for (const line of ["put a 2", "put a 3"]) await move.etcdctl(line);
    // An import that has not reconnected yet would miss the compacted revision.
    await untilRevision(3);
    await move.etcdctl("compact 3");
    await until("the compaction", async () => (await describeMoved())?.compactedRevision === 3, WAIT_MS);
    const members = [...cluster.pids.keys()];
    await cluster.stop(members, "SIGKILL");
    await move.etcdctl("put b 4");
    await following.says(/retrying: (?!etcd)/, WAIT_MS);
    await cluster.start(members);
    await untilRevision(4);

    following.kill("SIGSTOP");
    await move.etcd.restart();
    for (const line of ["del a", "put b 6", "compact 6"]) await move.etcdctl(line);
    following.kill("SIGCONT");
    await assertFails(following, /COMPACTED: etcd has compacted past revision 4/);
    await assertFails(move.rheactl("cutover"), /compacted past revision 4.*etcd takes writes/);
    assert.match((await move.follow()).said(), /the copy starts over/);
    const expected = await contentOf(move.address);
    await move.cutOver(() => stopEtcds());
    assert.deepEqual(await contentOf(move.address), expected);
  });

  itWithEtcd("fails the import if its etcd still takes writes after the cutover", async () => {
    const move = await start(1);
    const following = await move.follow();
    following.kill("SIGSTOP");
    await move.cutOver();
    await move.etcdctl("alarm disarm");
    following.kill("SIGCONT");
    await assertFails(following, /etcd takes writes too/);
  });

  itWithEtcd("undoes a cutover that fails or is disturbed, and never opens a second copy", async () => {
    const move = await start(1);
    await Promise.all([move.follow(), move.follow("second")]);
    const doing = (...lines: string[]) =>
      move.asCommand(async () => {
        for (const line of lines) await move.etcdctl(line);
      });
    for (const [flags, why] of [
      [["exit 3"], "ended with 3"],
      // A child that survived would keep the command's output open.
      [["sleep 3600 & exit 4"], "ended with 4"],
      [["sleep 3600; true", "--switch-timeout", "100ms"], "took over 100 ms"],
      [["true", "--via", move.address, "--switch-timeout", "2s"], "it leads to etcd"],
      [["true", "--via", move.address], "within 3000 ms.*it leads to etcd"],
      [[await doing("alarm disarm", "put late 1")], "(alarm was disarmed|despite its alarm)"],
      [[await doing("role add late")], "users or roles changed"],
      [[await move.asCommand(() => move.rheactl("cutover", ["--undo"]).ended)], "alarm was disarmed"],
    ] as const) {
      await assertFails(
        move.rheactl("cutover", ["--switch", ...flags]),
        RegExp(`${why}.*takes writes: switch the clients back`),
      );
      await move.etcdctl("put a 1");
    }
    await assertFails(move.rheactl("cutover", ["--to", move.keyspaceAddress], "second"), /leads to another keyspace/);
    assert.match((await move.rheactl("cutover").ended).err, /move the clients now/);
    assert.deepEqual(await contentOf(move.keyspaceAddress), await contentOf(move.address));
    await assertFails(move.rheactl("cutover", [], "second"), /CORRUPT alarm already/);
    assert.match((await move.rheactl("cutover", ["--undo"], "second").ended).out, /still has another/);
    await assert.rejects(move.etcdctl("put a 2"), /corrupt cluster/);
  });

  for (const traffic of ["kubernetes", "etcd"])
    itWithEtcd(`gives a linearizable history across the cutover, with ${traffic} traffic`, async () => {
      const move = await start(1);
      await move.follow();
      let movedAt = 0;
      const cutOver = await move.asCommand(async () => (movedAt = (await move.cutOver()).sourceRevision));
      const endpoints = [move.address, move.address, move.address].join();
      const judged = promisify(execFile)(ROBUSTNESS, [
        "--seconds",
        "6",
        "--traffic",
        traffic,
        "--hurt",
        cutOver,
        endpoints,
      ]);
      const { stdout } = await judged.catch((error: unknown) => error as { stdout: string });
      assert.match(stdout, /ok +linearizable[^]* 0 failed\n$/);
      assert.ok(movedAt > 10 && ((await describeMoved())?.revision ?? 0) > movedAt + 10);
    });

  itWithEtcd("moves a running kube-apiserver, whose watches go on", async () => {
    const [move, server] = [await start(1), new Apiserver()];
    writeCredentials(cluster.folder);
    const [writes, stop] = [[] as WatchEvent[], new AbortController()];
    const create = async (name: string): Promise<void> => {
      const object = configMap(name, name);
      // A create that the switch cut off may have succeeded.
      await until(name, async () => [201, 409].includes((await server.send("POST", CONFIG_MAPS, object)).status));
      writes.push({ type: "ADDED", object: (await server.expect(200, "GET", `${CONFIG_MAPS}/${name}`)) as ConfigMap });
    };
    const write = async (): Promise<void> => {
      while (!stop.signal.aborted) await create(`c-${writes.length}`);
    };
    const migrate = async (): Promise<void> => {
      await move.follow();
      await untilRevision((await move.cutOver()).sourceRevision + 200);
    };
    const watching = new AbortController();
    try {
      await server.start(
        "kube-apiserver",
        cluster.folder,
        "apiserver",
        [move.address],
        ["--etcd-compaction-interval=20s"],
      );
      const events = watch(server, (await list(server)).version, watching.signal);
      await Promise.all([write(), migrate().finally(() => stop.abort())]);
      await stopEtcds();
      await assertDelivered(events, writes);
      const expected = writes.map(({ object }) => `${object.metadata.name}=${object.data.value}`);
      assertSameItems((await list(server)).items, expected);
      assert.equal((await server.send("GET", "/readyz")).status, 200);
    } finally {
      watching.abort();
      server.kill();
    }
  });
});
