/** A primary and a standby as real processes, driven by `rheactl` alone. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import type { StandbyStatus } from "@rhea/backup";
import type { RheaClient } from "@rhea/client";
import { folderPerTest } from "@rhea/testkit";
import { HandCluster, freeAddresses } from "./harness/hand-cluster.js";
import { PROGRAMS, killAll, launch, run, until, type Running } from "./harness/process.js";
import { etcdctl, itWithEtcd } from "./harness/real-etcd.js";

const WAIT_MS = 120_000;
const HOUR_MS = 3_600_000;
const REFUSED = /the cluster is a standby/;

type Programs = Pick<typeof PROGRAMS, "pd" | "store" | "rheactl">;

async function startSite(folder: string, name: string, first: Programs = PROGRAMS) {
  const [pd = "", store = "", etcd = "", status = ""] = await freeAddresses(4);
  const hand = new HandCluster(folder, name, 1);
  hand.flags["pd-0"] = ["--replicas", "1"];
  hand.storeFlags = ["--etcd.address", etcd];
  let programs = first;
  [hand.pdProgram, hand.storeProgram] = [programs.pd, programs.store];
  await hand.start(["pd-0", "store-0"], { "pd-0": pd, "store-0": store });
  let agent: Running | undefined;
  const read = async () =>
    ((await (await fetch(`http://${status}/status`)).json()) as { standby?: StandbyStatus }).standby;
  return {
    hand,
    etcd,
    kv: await hand.client(),
    rheactl: (line: string) => run(PROGRAMS.rheactl, ["--pd", pd, ...line.split(" ")], { timeoutMs: WAIT_MS }),
    killAgent: () => agent?.stop("SIGKILL"),
    /** A loss of power, after which the servers run this build. No agent runs. */
    async restart() {
      await Promise.all([agent?.stop("SIGKILL"), hand.stop(["pd-0", "store-0"], "SIGKILL")]);
      programs = PROGRAMS;
      [hand.pdProgram, hand.storeProgram] = [programs.pd, programs.store];
      await hand.start(["pd-0", "store-0"]);
    },
    async agent(flags: string) {
      await agent?.stop("SIGKILL");
      agent = launch(
        programs.rheactl,
        `--pd ${pd} backup run --interval 500ms --status-listen ${status} ${flags}`.split(" "),
      );
      await agent.says(/archiving to|standing by/, WAIT_MS);
      return agent;
    },
    until: (holds: (seen: StandbyStatus) => boolean) =>
      until(
        `${name}: ${String(holds)}`,
        () => read().then((seen) => seen !== undefined && holds(seen) && seen),
        WAIT_MS,
      ).catch((error: unknown) => assert.fail(`${String(error)}\n${agent?.said()}`)),
  };
}

type Site = Awaited<ReturnType<typeof startSite>>;

const serves = (site: Site) => site.until(({ reason }) => reason === "Serving");
const says = (site: Site, pattern: RegExp) => site.until(({ message }) => pattern.test(message));
const catchesUp = (site: Site, sinceMs = Date.now()) =>
  site.until(({ appliedTime = "" }) => Date.parse(appliedTime) > sinceMs);
const contentOf = async (kv: RheaClient) =>
  (await kv.scan({})).map(({ key, value }) => [key.toString("latin1"), value]);

describe("a standby", function () {
  this.timeout(480_000);
  let to = "";
  let east: Site;
  let west: Site;
  beforeEach(async () => {
    for (const name of ["key", "other-key"]) writeFileSync(at(name), randomBytes(32).toString("hex"));
    to = `--to ${at("backups")} --encryption-key-file ${at("key")}`;
    [east, west] = await Promise.all([startSite(at(), "east"), startSite(at(), "west")]);
    await east.kv.putAll(Array.from({ length: 5_000 }, (_, i) => ({ key: `n/${i}`, value: `v${i}` })));
    await (await east.agent(to)).says(/restorable/, WAIT_MS);
  });
  afterEach(async () => {
    await Promise.all([east.hand.close(), west.hand.close()]);
    await killAll();
  });
  const at = folderPerTest();

  itWithEtcd("takes over everything in a switchover, and fences its primary in a forced failover @long", async () => {
    await west.agent(`${to} --standby`);
    await catchesUp(west);
    await assert.rejects(west.kv.get("n/1", { timeoutMs: 2_000 }), REFUSED);
    await east.rheactl("split --key n/2");
    await east.kv.deleteRange("n/1", "n/4");
    await east.kv.put(Buffer.alloc(4_096, 0xff), randomBytes(6 << 20), { ttlMs: HOUR_MS });
    const lease = (await etcdctl(east.etcd, "lease grant 600")).split(" ")[1] ?? "";
    for (const line of ["put k old", `put k new --lease ${lease}`]) await etcdctl(east.etcd, line);
    const { end } = await east.kv.getSequence("ids", 10);
    assert.ok(await east.kv.lock("job", { leaseMs: HOUR_MS }).tryLock());
    const [content, timestamp] = [await contentOf(east.kv), await east.kv.getTimestamp()];

    await west.agent(to);
    await says(west, /waiting for cluster \d+ to hand over/);
    await east.agent(`${to} --standby`);
    await serves(west);
    await assert.rejects(east.kv.put("late", "1", { timeoutMs: 2_000 }), REFUSED);
    assert.deepEqual(await contentOf(west.kv), content);
    assert.equal((await west.kv.getSequence("ids", 1)).start, end);
    assert.ok((await west.kv.getTimestamp()) > timestamp);
    assert.ok(!(await west.kv.lock("job", { leaseMs: HOUR_MS }).tryLock()), "the lock is still held");
    assert.match(await etcdctl(west.etcd, "get k --rev 2"), /old/);
    assert.match(await etcdctl(west.etcd, `lease timetolive ${lease} --keys`), /remaining\([56]\d\ds\).*\[k\]/);

    await west.kv.put("n/5", "archived");
    await catchesUp(east);
    await west.killAgent();
    await west.kv.put("n/5", "diverged");
    const lost = await west.kv.getSequence("ids", 1);
    await east.agent(`${to} --failover-from-epoch 2`);
    const { promotedFromPoint } = await serves(east);
    assert.equal(String(await east.kv.get("n/5")), "archived");
    assert.ok((await east.kv.getSequence("ids", 1)).start > lost.end);
    await assert.rejects(etcdctl(east.etcd, "get k --rev 3"), /compacted/);
    await west.agent(to);
    const fenced = await west.until(({ divergedPoint }) => divergedPoint !== undefined);
    await assert.rejects(west.kv.get("n/5", { timeoutMs: 2_000 }), REFUSED);
    assert.match((await west.rheactl("standby")).out, /Role: +Fenced\nEpoch: +3\n/);

    await west.agent(`${to} --standby`);
    await catchesUp(west);
    const archived = async (flags: string) =>
      (await east.rheactl(`backup get n/5 ${to.replace("--to", "--from")}${flags}`)).out.trim();
    assert.equal(await archived(` --id ${promotedFromPoint}`), "archived");
    assert.equal(await archived(` --id ${fenced.divergedPoint}`), "diverged");
    assert.equal(await archived(""), "archived");
    for (const line of [`backup run --once ${to}`, `restore --yes --replace ${to.replace("--to", "--from")}`])
      assert.match((await west.rheactl(line)).err, REFUSED);
  });

  it("is drilled unknown to its primary, which starts closed without its agent @long", async () => {
    await west.agent(`${to} --drill`);
    await west.until(({ reason }) => reason === "Drill");
    await west.kv.put("n/1", "drill");
    assert.match((await west.rheactl("standby")).out, /Role: +Drill\n[^]*has no standby/);
    assert.match((await west.rheactl(`backup run --once ${to}`)).err, /in a drill/);
    assert.match((await west.rheactl("standby --force-open")).err, /is for a primary/);
    assert.match((await west.rheactl(`backup run ${to} --drill --failover-from-epoch 1`)).err, /leave out --drill/);
    assert.match((await west.rheactl(`backup run ${to} --sequence-margin 1`)).err, /need --failover-from-epoch/);

    await serves(east);
    await east.restart();
    await assert.rejects(east.kv.put("n/2", "early", { timeoutMs: 2_000 }));
    assert.match((await east.rheactl("standby")).out, /closed since its start/);
    assert.equal((await east.rheactl("standby --force-open")).code, 0);
    await east.kv.put("n/2", "later");
    await east.agent(to);
    const readsBack = async () => (await east.rheactl(`backup get n/2 ${to.replace("--to", "--from")}`)).out;
    await until("the write is archived", async () => (await readsBack()).includes("later"), WAIT_MS);
    await east.restart();

    await west.agent(`${to} --failover-from-epoch 1`);
    await serves(west);
    assert.deepEqual((await west.kv.multiGet(["n/1", "n/2"])).map(String), ["v1", "later"]);
  });

  it("refuses a wrong location, a wrong key and a cluster with data, and changes nothing", async () => {
    mkdirSync(at("elsewhere"));
    await west.agent(`--to ${at("elsewhere")} --standby`);
    await says(west, /no complete backup of another cluster/);
    await west.agent(`${to.replace(/key$/, "other-key")} --standby`);
    await says(west, /encrypt/);
    await west.kv.put("own", "1");
    await west.agent(`${to} --standby`);
    await says(west, /has data of its own/);
    assert.deepEqual(await contentOf(west.kv), [["own", Buffer.from("1")]]);
    assert.ok(!["backups", "elsewhere"].some((name) => existsSync(at(name, "sites"))));
  });
});
