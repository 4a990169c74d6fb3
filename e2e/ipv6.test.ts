/** Clusters on IPv6. Runs the built programs. */
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { networkInterfaces } from "node:os";
import { promisify } from "node:util";
import { folderPerTest, closersPerTest } from "@rhea/testkit";
import { launchMember, ready } from "./harness/members.js";
import { killAll, PROGRAMS, run, until } from "./harness/process.js";
import { STORES, TlsCluster } from "./harness/tls-cluster.js";

const UNSHARE = ["--map-root-user", "--net", "sh", "-c"];
const ONLY_IPV6 = "ip link set lo up && ip address del 127.0.0.1/8 dev lo";
const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === "::1"));
const hasNamespaces = hasIpv6 && spawnSync("unshare", [...UNSHARE, ONLY_IPV6]).status === 0;

(hasIpv6 ? describe : describe.skip)("processes started by hand (needs ::1)", function () {
  this.timeout(180_000);
  const closers = closersPerTest();
  afterEach(killAll);
  const folder = folderPerTest();

  it("replicate on [::1] with certificates for that address", async () => {
    const cluster = closers.keep(new TlsCluster([], ["--etcd.address", "[::1]:0"], "[::1]"));
    const kv = await cluster.open();
    await kv.put("a", "1");
    assert.equal(String(await kv.get("a")), "1");
    const stores = await kv.admin.stores();
    assert.equal(stores.length, STORES.length);
    for (const { store } of stores) {
      assert.match(store?.raftAddress ?? "", /^\[::1\]:\d+$/);
      assert.match(store?.etcdUrl ?? "", /^https:\/\/\[::1\]:\d+$/);
    }
  });

  it("refuse an address without brackets", async () => {
    for (const [program, flag, address] of [
      [PROGRAMS.pd, "--advertise-address", "::1:7400"],
      [PROGRAMS.store, "--pd", "[::1]:7400,::1"],
    ] as const) {
      const { err } = await run(program, ["--name", "a", "--data-dir", folder("a"), flag, address]);
      assert.match(err, /write an IPv6 address as \[ADDRESS\]:PORT/);
    }
  });

  it("serve both families on [::], and treat both loopback addresses as local", async () => {
    const pd = await ready(launchMember("pd", folder("pd-0"), [], "[::]:0", "[::]:0"), 60_000);
    for (const host of ["127.0.0.1", "[::1]"]) {
      const members = await run(PROGRAMS.rheactl, ["--pd", pd.address.replace("[::]", host), "stores"]);
      assert.equal(members.code, 0, members.err);
      assert.equal((await fetch(`http://${pd.status.replace("[::]", host)}/debug/cluster`)).status, 200);
    }
  });
});

(hasNamespaces ? describe : describe.skip)("rhea on a machine with only ::1 (needs network namespaces)", function () {
  this.timeout(240_000);
  const folder = folderPerTest();
  let namespace: ChildProcess;

  async function inside(...args: readonly string[]): Promise<string> {
    const enter = ["--target", String(namespace.pid), "--user", "--net", "--preserve-credentials"];
    const options = { cwd: folder(), env: { PATH: process.env["PATH"], RHEA_CACHE_DIR: "" } };
    return (await promisify(execFile)("nsenter", [...enter, process.execPath, ...args], options)).stdout;
  }

  before(async () => {
    const holder = spawn("unshare", [...UNSHARE, `${ONLY_IPV6} && echo ready && exec cat`]);
    namespace = holder;
    await once(holder.stdout, "data");
  });
  after(() => void namespace.kill());

  it("starts a cluster that serves rheactl and the etcd API @long", async () => {
    try {
      assert.match(await inside(PROGRAMS.rhea, "--once"), /etcdctl --endpoints='\[::1\]:2379,/);
      await inside(PROGRAMS.rheactl, "put", "a", "1");
      assert.equal(await inside(PROGRAMS.rheactl, "--pd", "[::1]:7400", "get", "a"), "1\n");
      const health = 'fetch("http://[::1]:2379/health").then((answer) => answer.text()).then(console.log)';
      await until("the etcd port is healthy", async () => (await inside("-e", health)).includes('"health":"true"'));
      await inside(PROGRAMS.rheactl, "keyspace", "import", "copy", "--from", "http://[::1]:2379");
    } finally {
      await inside(PROGRAMS.rhea, "--stop");
    }
  });
});
