/** Embedded nodes under a real `rhea-pd`. embedded-pd-load.test.ts has the packed package under load. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { Closers, silentLogger, type RheaError } from "@rhea/common";
import { connect, embed, type EmbeddedRhea, type EmbedOptions } from "@rhea/embedded";
import { RaftMethods } from "@rhea/proto";
import { grpcNet } from "@rhea/rpc";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { blocksOf, prepareFolder } from "./harness/page.js";
import { killAll, launch, PROGRAMS, until, rheactlOutput, type Running } from "./harness/process.js";
import { CLUSTER_ID, PD, TlsCluster, untilReplicated } from "./harness/tls-cluster.js";

const WAIT_MS = 60_000;
const FAKE = { placementDriverOptions: { fake: true } };
const BLOCKS = blocksOf("embedded/README.md").filter(({ file }) => file !== "");
const codeOf = (name: string): string => BLOCKS.find(({ file }) => file === name)?.code ?? "";

describe("an embedded node under PD", function () {
  this.timeout(240_000);
  const closers = new Closers();
  const failures: RheaError[] = [];
  let pdAddress = "";
  let ports: number[] = [];

  afterEach(async () => {
    await closers.close().finally(killAll);
    assert.deepEqual(failures.splice(0), []);
  });
  const at = folderPerTest();
  beforeEach(async () => {
    const [first = "", ...others] = await freeAddresses(5);
    [pdAddress, ports] = [first, others.map((address) => Number(address.split(":")[1]))];
    writeFileSync(at("cluster.key"), randomBytes(32));
  });

  const pdPorts = () => ["--address", pdAddress, "--status-address", "127.0.0.1:0"];

  async function startPd(name = "pd", ...flags: string[]): Promise<Running> {
    const own = ["--name", name, "--data-dir", at(name), "--cluster-key-file", at("cluster.key")];
    const pd = launch(PROGRAMS.pd, [...own, "--initial-state", "new", ...pdPorts(), ...flags]);
    await pd.says(/ready: /, WAIT_MS);
    return pd;
  }

  async function start(i: number, more: Partial<EmbedOptions> = {}): Promise<EmbeddedRhea> {
    const node = await embed({
      placementDriverOptions: { fake: false, initialPdServerList: pdAddress },
      storeEngineOptions: { rocksDBOptions: { dbPath: at(`db-${i}`) }, serverAddress: { port: ports[i]! } },
      clusterKeyFile: at("cluster.key"),
      client: { timeoutMs: WAIT_MS },
      logger: silentLogger,
      onFatal: (error) => failures.push(error),
      ...more,
    });
    return closers.keep(node);
  }

  async function startThree() {
    const nodes = await Promise.all([start(0), start(1), start(2, { name: "third" })]);
    await nodes[0].put("a", "1");
    await untilReplicated(nodes[0]);
    return nodes;
  }

  const rheactl = (...args: string[]) => rheactlOutput(["--pd", pdAddress, ...args], { timeoutMs: 2 * WAIT_MS });

  async function untilHolding(node: EmbeddedRhea): Promise<void> {
    const holds = async () =>
      (await node.admin.regions()).routes[0]?.region?.peers.some(({ storeId }) => storeId === node.storeId);
    await until("the node has a replica", holds, WAIT_MS);
    await untilReplicated(node);
  }

  it("runs as the README says, and lets the process end when it is closed", async () => {
    assert.deepEqual(
      BLOCKS.map(({ file }) => file),
      ["start-pd.sh", "app.mjs", "handlers.mjs"],
    );
    const inFolder = prepareFolder(at());
    // The shell prints PD's arguments, so that the test owns the process.
    const script = `rhea-pd() { echo -n "$@"; }\n${codeOf("start-pd.sh")}`;
    const flags = execFileSync("bash", ["-ec", script], { cwd: at(), encoding: "utf8" }).split(" ");
    writeFileSync(at("pd.mjs"), `${inFolder}await import(${JSON.stringify(PROGRAMS.pd)});`);
    await launch(at("pd.mjs"), [...flags, ...pdPorts()]).says(/ready: /, WAIT_MS);
    assert.match(await rheactl("init"), /^cluster \d+ is initialized$/m);
    await assert.rejects(rheactl("init"), /ALREADY_EXISTS/);
    writeFileSync(at("app.mjs"), inFolder + codeOf("app.mjs").replace("127.0.0.1:7400", pdAddress));
    const nodes = ports.slice(0, 3).map((port) => launch(at("app.mjs"), [String(port)]));
    await Promise.all(nodes.map((node) => node.says(/store \d+ reads world/, WAIT_MS)));
    assert.equal((await rheactl("stores")).match(/node-\w{8}/g)?.length, 3);
    for (const { code, err } of await Promise.all(nodes.map((node) => node.stop("SIGINT")))) assert.equal(code, 0, err);
  });

  it("says why it cannot join, and shares PD with another application once admitted @long", async () => {
    const listeners = () => process.eventNames().map((name) => [name, process.listenerCount(name)]);
    const before = [listeners(), Buffer.poolSize];
    const unreachable = new RegExp(`cannot join the PD at ${pdAddress}: .*first start needs PD`);
    await assert.rejects(start(0, { client: { timeoutMs: 300 } }), { code: "UNAVAILABLE", message: unreachable });
    await startPd();
    writeFileSync(at("other.key"), randomBytes(32));
    await assert.rejects(start(0, { clusterKeyFile: at("other.key") }), /clusterKeyFile differs/);
    await assert.rejects(start(0, { client: { maxOutstanding: -1 } }), { code: "INVALID_ARGUMENT" });
    await assert.rejects(start(0, { replacesStore: 99 }), /PD knows no store 99/);
    const advertiseAddress = `localhost:${ports[0]}`;
    const host = await start(0, { name: "app", labels: { zone: "a" }, advertiseAddress });
    await host.put("owner", "host");
    await until("it is connected", async () => (await host.admin.stores())[0]?.connected);
    await assert.rejects(start(1, { name: "app" }), { code: "ALREADY_EXISTS" });
    await assert.rejects(start(1, { replacesStore: host.storeId }), /\(app\) is running/);
    await assert.rejects(start(1, { clusterId: 4711 }), { code: "CLUSTER_MISMATCH", message: /pd clusters add/ });

    await host.admin.addGuest({ clusterId: 4711 });
    const guest = await start(1, { name: "app", clusterId: 4711 });
    assert.equal(await guest.getAndPut("owner", "guest"), undefined);
    assert.equal(String(await host.get("owner")), "host");
    assert.ok((await guest.getTimestamp()) < (await guest.getTimestamp()));
    const stores = (await host.admin.stores()).map(({ store }) => [store?.address, store?.labels["zone"]]);
    assert.deepEqual([stores, host.address], [[[advertiseAddress, "a"]], advertiseAddress]);
    assert.deepEqual([listeners(), Buffer.poolSize], before);
  });

  it("requires the key after a failed first start, and keeps its data when its port or name changes", async () => {
    await startPd();
    const address = `127.0.0.1:${ports[0]}`;
    const occupant = grpcNet().createServer();
    await occupant.listen(address);
    await assert.rejects(
      start(0).finally(() => occupant.close(0)),
      { code: "UNAVAILABLE" },
    );
    const node = await start(0);
    await node.put("a", "1");
    const keyless = closers.keep(grpcNet().connect(address));
    await assert.rejects(keyless.unary(RaftMethods.Admission, {}, { timeoutMs: WAIT_MS }), {
      code: "PERMISSION_DENIED",
    });
    const name = (await node.admin.stores())[0]!.store!.name;
    await node.close();

    const [before, after] = [`port-${ports.shift()}`, `port-${ports[0]}`];
    await assert.rejects(start(0), new RegExp(`If ${before} is this node's folder, rename it to ${after} in`));
    renameSync(at("db-0", before), at("db-0", after));
    await (await start(0)).close();
    await assert.rejects(start(0, { name: "app" }), new RegExp(`rename it to ${name} in .*set name: ${name}`));
    renameSync(at("db-0", after), at("db-0", name));
    await assert.rejects(start(0), new RegExp(`folder, set name: ${name}`));
    const moved = await start(0, { name });
    assert.deepEqual([moved.storeId, String(await moved.get("a"))], [node.storeId, "1"]);
  });

  it("refuses a folder of the other mode untouched, and an export moves its keys @long", async () => {
    await startPd();
    const [old, fresh] = [await start(0, FAKE), await start(1)];
    await Promise.all([old.put("a", "1"), old.put("b", "2", { ttlMs: 3_600_000 }), old.getSequence("n", 7)]);
    await Promise.all([old.close(), fresh.close()]);
    const files = (folder: string) =>
      ["", ...readdirSync(at(folder), { recursive: true, encoding: "utf8" })].map((file) => [
        file,
        statSync(at(folder, file)).mtimeMs,
      ]);
    const before = ["db-0", "db-1"].map(files);
    await assert.rejects(start(0), { code: "INVALID_CONFIG", message: /created with fake: true .*To move the keys/ });
    await assert.rejects(start(1, FAKE), { code: "INVALID_CONFIG", message: /created with fake: false/ });
    assert.deepEqual(["db-0", "db-1"].map(files), before);

    const [from, to] = [await start(0, FAKE), await start(1)];
    for (const [{ address = "" }, command] of [
      [from, "export"],
      [to, "import"],
    ] as const)
      await rheactlOutput(["--stores", address, command, at("backup.jsonl")], { timeoutMs: WAIT_MS });
    const moved = (await to.scan()).map(({ value, ttlMs }) => [String(value), ttlMs !== undefined]);
    assert.deepEqual([moved.join(" "), (await to.getLatestSequence("n")) > 7], ["1,false 2,true", true]);
  });

  it("replaces a lost disk under the same name and address, and restarts while PD is down @long", async () => {
    const pd = await startPd();
    const [first, , lost] = await startThree();
    await lost.close();
    rmSync(at("db-2"), { recursive: true });
    await until("PD misses it", async () => (await first.admin.stores()).some(({ connected }) => !connected));
    await assert.rejects(start(2), { code: "DISK_LOST", message: new RegExp(`replacesStore: ${lost.storeId}$`) });
    const options = { name: "third", replacesStore: lost.storeId };
    const replacement = await start(2, options);
    assert.notEqual(replacement.storeId, lost.storeId);
    await untilHolding(replacement);

    await pd.stop("SIGKILL");
    await replacement.close();
    const restarted = await start(2, options);
    assert.equal(restarted.storeId, replacement.storeId);
    assert.equal(String(await restarted.getAndPut("a", "2")), "1");
  });

  it("serves again when its nodes exchange addresses, also while one of them is missing @long", async () => {
    await startPd();
    const startAt = (i: number, port: number) =>
      start(i, {
        name: `n${i}`,
        storeEngineOptions: { rocksDBOptions: { dbPath: at(`db-${i}`) }, serverAddress: { port: ports[port]! } },
      });
    const nodes = await Promise.all([0, 1, 2].map((i) => startAt(i, i)));
    await untilReplicated(nodes[0]!);
    const outside = closers.keep(await connect({ pd: [pdAddress], timeoutMs: WAIT_MS }));
    await outside.put("a", "1");
    await Promise.all(nodes.map((node) => node.close()));
    const [first, second] = await Promise.all([startAt(0, 1), startAt(1, 2)]);
    assert.equal(String(await first.getAndPut("a", "2")), "1");
    assert.equal(String(await outside.getAndPut("a", "3")), "2");
    const third = await startAt(2, 0);
    await untilReplicated(third);
    await second.close();
    assert.equal(String(await third.getAndPut("a", "4")), "3");
  });

  for (const lost of ["db", "raft"])
    it(`rejoins by its error's advice after losing only its ${lost} folder, and is told of missed invocations @long`, async () => {
      await startPd();
      const seen: string[] = [];
      const options: Partial<EmbedOptions> = {
        storeEngineOptions: {
          rocksDBOptions: { dbPath: at("db") },
          raftDataPath: at("raft"),
          serverAddress: { port: ports[0]! },
        },
        handlers: { note: ({ args }) => seen.push(String(args)) },
        onInvocationsMissed: ({ start: from, end }) => seen.push(`missed ${String(from)} to ${String(end)}`),
        avoidLeaders: true,
      };
      const node = await start(0, options);
      const [other] = await Promise.all([start(1), start(2)]);
      await untilReplicated(node);
      await until(
        "it has given up its leader",
        async () => /^rhea_store_leaders 0$/m.test(await node.metrics()),
        WAIT_MS,
      );
      await node.close();
      await other.put("a", "1");
      await other.invoke({ name: "note", key: "a", args: "in the snapshot" });

      rmSync(at(lost), { recursive: true });
      const { code, message } = await start(0, options).then(
        () => assert.fail("it has started"),
        (error: unknown) => error as RheaError,
      );
      const [, folders, id] = /delete (.*), and start this node with replacesStore: (\d+)\./.exec(message) ?? [];
      assert.deepEqual([code, Number(id), message.includes("new name")], ["DISK_LOST", node.storeId, false], message);
      for (const folder of folders!.split(" and ")) rmSync(folder, { recursive: true });
      const successor = await start(0, { ...options, replacesStore: Number(id) });
      await untilHolding(successor);
      await other.invoke({ name: "note", key: "a", args: "in the log" });
      await until("it has run the handler", async () => seen.includes("in the log"), WAIT_MS);
      assert.deepEqual([...new Set(seen)], ["missed undefined to undefined", "in the log"]);
      assert.equal(String(await successor.get("a", { readOnlySafe: false })), "1");
    });

  it("joins under TLS, as PD's own node and as a guest with another CA", async () => {
    const [hostCa, guestCa] = [closers.keep(new TlsCluster()), closers.keep(new TlsCluster())];
    await hostCa.pickAddresses(0);
    await hostCa.start([PD]);
    [pdAddress, ports] = [hostCa.address(PD), [0, 0]];
    const filesOf = async (ca: TlsCluster, clusterId: number) => {
      const { certFile, keyFile } = await ca.certificate("admin", "app", clusterId);
      return { ...(await ca.certificate("store", "a", clusterId)), clientCertFile: certFile, clientKeyFile: keyFile };
    };
    const [tls, guestTls] = [await filesOf(hostCa, CLUSTER_ID), await filesOf(guestCa, 8)];
    await assert.rejects(start(0, { name: "b", tls }), { code: "PERMISSION_DENIED", message: /names another/ });
    await assert.rejects(start(0, { name: "b", tls }), { code: "PERMISSION_DENIED", message: /names another/ });
    const host = await start(0, { name: "a", tls });
    await host.put("owner", "host");
    assert.equal(String(await (await hostCa.connect("admin", "outside")).get("owner")), "host");

    const authorities = readFileSync(guestTls.caFile, "utf8");
    await host.admin.addGuest({ clusterId: 8, authorities });
    writeFileSync(at("both.crt"), `${authorities}\n${readFileSync(tls.caFile, "utf8")}`);
    const shared = { ...guestTls, pdCaFile: tls.caFile, clientCaFile: at("both.crt") };
    const guest = await start(1, { name: "a", clusterId: 8, tls: shared });
    assert.equal(await guest.getAndPut("owner", "guest"), undefined);
  });

  it("tells the application at its next start that it was removed, and calls go on @long", async () => {
    await startPd("pd", "--replicas", "1");
    const [removed] = [await start(0), await start(1)];
    await removed.put("a", "1");
    await rheactl("drain", "--wait", String(removed.storeId));
    await until("it is a tombstone", async () => (await removed.admin.stores()).length === 1, WAIT_MS);
    await removed.close();
    const refused = await start(0);
    const { code, message } = await until("onFatal", async () => failures.shift(), WAIT_MS);
    assert.match(`${code}: ${message}`, /^STALE_IDENTITY: .*removed from the cluster/);
    assert.equal(String(await refused.get("a")), "1");
    await refused.close();
    rmSync(at("db-0"), { recursive: true });
    assert.notEqual((await start(0)).storeId, removed.storeId);
  });

  it("starts over as a new store when its disk is stale @long", async () => {
    await startPd();
    const [first] = await startThree();
    await first.close();
    cpSync(at("db-0"), at("copy"), { recursive: true });
    const later = await start(0);
    await later.put("a", "2");
    await until("all are connected", async () => (await later.admin.stores()).every(({ connected }) => connected));
    await later.close();
    rmSync(at("db-0"), { recursive: true });
    cpSync(at("copy"), at("db-0"), { recursive: true });
    const stale = await start(0);
    await until("it has a new id", async () => stale.storeId !== first.storeId, WAIT_MS);
    await untilHolding(stale);
    assert.equal(String(await stale.get("a")), "2");
  });

  it("serves again after rheactl recover, when the other nodes are lost @long", async () => {
    await startPd();
    const [survivor, ...lost] = await startThree();
    for (const node of lost) await node.close();
    await rheactl("recover", "--lost", lost.map(({ storeId }) => storeId).join(), "--yes", "--wait", "0");
    assert.equal(String(await survivor.getAndPut("a", "2")), "1");
  });

  it("is backed up and restored by rheactl @long", async () => {
    const pd = await startPd();
    const original = await start(0);
    await original.put("a", "1");
    await rheactl("backup", "run", "--once", "--to", at("backups"));
    await original.close();
    await pd.stop("SIGKILL");
    await startPd("new-pd", "--await-restore", "--replicas", "1");
    const restored = await start(1);
    await assert.rejects(restored.get("a", { timeoutMs: 3_000 }), /restor/i);
    await rheactl("restore", "--from", at("backups"), "--yes");
    assert.equal(String(await restored.get("a")), "1");
  });

  it("serves before a long election timeout, also after a restart, and reports a replica that PD moves @long", async () => {
    await startPd();
    const missed: boolean[] = [];
    const startPatient = (i: number) =>
      start(i, {
        storeEngineOptions: {
          rocksDBOptions: { dbPath: at(`db-${i}`) },
          serverAddress: { port: ports[i]! },
          commonNodeOptions: { electionTimeoutMs: 60_000 },
        },
        client: { timeoutMs: 25_000 },
        onInvocationsMissed: (_, kv) => i === 0 && missed.push(kv.hasReplica("a")),
      });
    const before = await Promise.all([0, 1, 2].map(startPatient));
    await before[0]!.put("a", "1");
    await untilReplicated(before[0]!);
    await Promise.all(before.map((node) => node.close()));
    const [moved] = await Promise.all([0, 1, 2, 3].map(startPatient));
    assert.equal(String(await moved!.getAndPut("a", "2")), "1");

    await until("it has a replica", async () => moved!.hasReplica("a"), WAIT_MS);
    await rheactl("drain", "--no-wait", String(moved!.storeId));
    await until("it is told", async () => missed.includes(false), WAIT_MS);
    assert.equal(moved!.hasReplica("a"), false);
  });
});
