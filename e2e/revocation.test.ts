/** Revoked certificates on every API of real processes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError, callOnce, deferred, withGrpcPrefix, type TlsFiles } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { BackupMethods, CliMethods, KeyspaceMethods, KvMethods, PdMethods, toBytes } from "@rhea/proto";
import { WatchRequest } from "@rhea/proto/etcd";
import { grpcNet } from "@rhea/rpc";
import { closersPerTest } from "@rhea/testkit";
import { pointAfter } from "./harness/backup-agent.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { PROGRAMS, launch, until, type Running } from "./harness/process.js";
import { newTenantCa } from "./harness/tenant-ca.js";
import { CLUSTER_ID, PD, STORES, TlsCluster, untilReplicated, tlsFlags } from "./harness/tls-cluster.js";

const WAIT_MS = 60_000;
const REVOKED = { code: "PERMISSION_DENIED", message: /is revoked/ };

const pemsOf = ({ caFile, certFile, keyFile }: TlsFiles) => ({
  ca: readFileSync(caFile),
  cert: readFileSync(certFile),
  key: readFileSync(keyFile),
});
type Pems = ReturnType<typeof pemsOf>;

/** The certificates of an administrator, a user and a keyspace's client, which a revocation at `sinceMs` spares. */
async function issueAll(cluster: TlsCluster, sinceMs: number) {
  const root = await cluster.certificate("admin", "root", CLUSTER_ID, sinceMs);
  const ada = await cluster.certificate("client", "ada", CLUSTER_ID, sinceMs);
  const { clientCas, client } = await newTenantCa("team");
  return { root, ada, etcd: { ...pemsOf(root), ...client }, clientCas };
}

/** Overwrites a certificate, as the kubelet does with a mounted Secret. */
function install(from: TlsFiles, to: TlsFiles): void {
  for (const file of ["caFile", "certFile", "keyFile"] as const) copyFileSync(from[file], to[file]);
}

async function send(url: string, pems: Pems, body?: object): Promise<IncomingMessage> {
  const sent = request(url, {
    ...pems,
    agent: false,
    method: body ? "POST" : "GET",
    headers: { connection: "keep-alive" },
  });
  return ((await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage])[0];
}

const jsonWatch = (url: string, pems: Pems) => send(`${url}/v3/watch`, pems, { create_request: { key: "aw==" } });

/** Resolves with the response's headers, once they have arrived. */
async function grpcWatch(url: string, pems: Pems) {
  const session = connectHttp2(url, pems);
  const stream = session.request({
    ":method": "POST",
    ":path": "/etcdserverpb.Watch/Watch",
    "content-type": "application/grpc",
  });
  const ended = once(stream.resume(), "end").finally(() => session.destroy());
  stream.write(withGrpcPrefix(toBytes(WatchRequest, { createRequest: { key: Buffer.from("k") } })));
  const [headers] = (await once(stream, "response")) as [Record<string, string>];
  return { status: headers["grpc-status"], ended };
}

/** Opens a native stream that sends nothing after its hello. */
async function idleStream(address: string, tls: TlsFiles) {
  const channel = grpcNet({ tls }).connect(address);
  const stream = channel.stream(KvMethods.Operations);
  const [opened, closed] = [deferred(), deferred()];
  stream.listen({ onMessage: () => opened.resolve(), onClose: () => closed.resolve() });
  stream.send({ hello: { protocolVersion: 1, clusterId: CLUSTER_ID, clientId: nodeRng.bytes(16) } });
  await opened.promise;
  return { closed: closed.promise.then(() => channel.close()) };
}

describe("a revoked certificate", function () {
  this.timeout(300_000);
  let cluster: TlsCluster;
  let [beforeMs, gatewayUrl] = [0, ""];
  let old: Awaited<ReturnType<typeof issueAll>>, fresh: typeof old;
  let root: RheaClient;
  let gateway: Running;
  const closers = closersPerTest();

  const at = (file = "") => join(cluster.dataDir("files"), file);
  const mounted = (name: string) => ({ caFile: at("ca.crt"), certFile: at(`${name}.crt`), keyFile: at(`${name}.key`) });
  const etcdUrls = async () => (await root.admin.stores()).map(({ store }) => store?.etcdUrl ?? "");
  const httpGet = async (tls: TlsFiles) => (await send(`${gatewayUrl}/v1/kv/ada/1`, pemsOf(tls))).resume();
  const revocations = (ms: number) => ({
    list: [
      { role: "admin", name: "root", beforeMs: ms },
      { role: "client", name: "ada", beforeMs: ms },
    ],
  });
  const kill = (members: string[]) => Promise.all(members.map((name) => cluster.processes.get(name)!.stop("SIGKILL")));

  async function open(tls: TlsFiles): Promise<RheaClient> {
    return closers.keep(await connect({ pd: [cluster.address(PD)], tls, timeoutMs: WAIT_MS }));
  }

  const rheactl = (tls: TlsFiles, line: string) => launch(PROGRAMS.rheactl, cluster.rheactlArgs(tls, line));

  async function startGateway(target = ["--pd", cluster.address(PD)]): Promise<void> {
    gateway = launch(PROGRAMS.gateway, [
      ...[...target, "--cluster-id", String(CLUSTER_ID), "--address", "127.0.0.1:0"],
      ...tlsFlags(await cluster.certificate("gateway", "gateway")),
      ...["--users-dir", at(), "--heartbeat-ms=100"],
    ]);
    [, gatewayUrl = ""] = await gateway.says(/ready: url (\S+),/, WAIT_MS);
  }

  async function untilStoresKnow(): Promise<void> {
    const knows = (store: string) => existsSync(join(cluster.dataDir(store), "data", "revocations.json"));
    await until("the stores have the revocations", async () => STORES.every(knows), WAIT_MS);
  }

  async function revoke(): Promise<void> {
    await root.admin.setClusterConfig({ revocations: revocations(beforeMs) });
    await root.admin.keyspaces.configure((await root.admin.keyspaces.describe("team"))!, {
      clientCas: fresh.clientCas,
    });
    await untilStoresKnow();
  }

  async function assertStoresRefuse(): Promise<void> {
    const [asRoot, asAda] = [grpcNet({ tls: old.root }), grpcNet({ tls: old.ada })];
    for (const store of STORES) {
      const address = cluster.address(store);
      await assert.rejects(callOnce(asAda, address, KvMethods.Routes, {}, WAIT_MS), REVOKED);
      await assert.rejects(callOnce(asRoot, address, BackupMethods.Probe, {}, WAIT_MS), REVOKED);
      await assert.rejects(callOnce(asRoot, address, KeyspaceMethods.Manage, {}, WAIT_MS), REVOKED);
      await assert.rejects(
        callOnce(asRoot, cluster.address(store, "raft"), CliMethods.GetLeader, {}, WAIT_MS),
        REVOKED,
      );
    }
  }

  async function assertOnlyNewOnesWork(): Promise<void> {
    await assertStoresRefuse();
    for (const tls of [old.root, old.ada])
      await assert.rejects(
        callOnce(grpcNet({ tls }), cluster.address(PD), PdMethods.ClusterInfo, {}, WAIT_MS),
        REVOKED,
      );
    assert.equal(String(await (await open(fresh.ada)).get("ada/1")), "v");
    for (const url of await etcdUrls()) {
      const read = async () => (await send(`${url}/v3/kv/range`, fresh.etcd, { key: "aw==" })).resume().statusCode;
      await until("the keyspace serves", async () => (await read().catch(String)) === 200, WAIT_MS);
      assert.equal((await jsonWatch(url, old.etcd)).resume().statusCode, 403);
      assert.equal((await grpcWatch(url, old.etcd)).status, "7");
    }
    install(fresh.ada, mounted("user-ada"));
    await until("the gateway serves", async () => (await httpGet(fresh.ada)).statusCode === 200, WAIT_MS);
    const { statusCode, headers } = await httpGet(old.ada);
    assert.deepEqual([statusCode, headers.connection], [403, "close"]);
  }

  beforeEach(async () => {
    cluster = closers.keep(new TlsCluster());
    for (const [i, address] of (await cluster.pickAddresses(STORES.length)).entries())
      cluster.flags[STORES[i]!] = ["--etcd.address", address];
    await (await cluster.open()).close();
    beforeMs = Math.floor(Date.now() / 1_000) * 1_000;
    [old, fresh] = [await issueAll(cluster, 0), await issueAll(cluster, beforeMs)];
    root = await open(fresh.root);
    const list = ["ada", "bob"].map((name) => ({ name, grants: [{ prefix: "ada/", access: "write" }] }));
    await root.admin.setClusterConfig({ users: { list } });
    await root.put("ada/1", "v");
    await root.admin.keyspaces.create("team", { settings: { clientCas: old.clientCas } });
    await cluster.untilKnown("ada");
    mkdirSync(at());
    install(old.ada, mounted("user-ada"));
    writeFileSync(at("users.json"), '[{ "name": "ada" }]');
    await startGateway();
  });

  it("is refused on open and new connections, for good, while the new one and other users work", async () => {
    const [leakedRoot, leakedAda, app] = [await open(old.root), await open(old.ada), await open(mounted("user-ada"))];
    const bob = await cluster.connect("client", "bob");
    for (const client of [leakedRoot, leakedAda, app, bob]) await client.get("ada/1");
    const idle = await idleStream(cluster.address("store-0"), old.ada);
    const [url = ""] = await etcdUrls();
    const [grpc, json] = [await grpcWatch(url, old.etcd), await jsonWatch(url, old.etcd)];
    const http = await send(`${gatewayUrl}/v1/watch?prefix=ada/`, pemsOf(old.ada));
    assert.deepEqual([grpc.status, json.statusCode, http.statusCode], [undefined, 200, 200]);
    await assert.rejects(leakedRoot.admin.setClusterConfig({ revocations: revocations(beforeMs) }), /own certificate/);

    await revoke();
    await idle.closed;
    await grpc.ended;
    assert.match(await text(json), /"error"/);
    assert.match(await text(http), /is revoked/);
    for (const client of [leakedRoot, leakedAda]) {
      // The client retries until its deadline, because its files may get a new certificate. A timeout without the
      // cause may be a mere pause, after which the stream would still take a write.
      const get = () => client.get("ada/1", { timeoutMs: 500 }).then(String, String);
      await until("its open stream ends", async () => (await get()).includes("is revoked"), WAIT_MS);
      await assert.rejects(client.admin.clusterInfo(), REVOKED);
      const put = () => client.put("ada/1", "leaked", { timeoutMs: 500 }).then(String, String);
      await until("a write fails with the cause", async () => (await put()).includes("is revoked"), WAIT_MS);
    }
    await until("the gateway refuses it", async () => (await httpGet(old.ada)).statusCode === 403, WAIT_MS);

    for (const earlier of [revocations(1), { list: [] }]) await root.admin.setClusterConfig({ revocations: earlier });
    await assertOnlyNewOnesWork();
    await until("a client reloads its files", () => app.containsKey("ada/1").catch(() => false), WAIT_MS);
    assert.equal(String(await bob.get("ada/1")), "v");
    assert.equal((await bob.admin.clusterInfo()).config?.revocations, null);
  });

  it("is refused by a gateway that knows only stores, and by a PD that has lost its disk @long", async () => {
    await revoke();
    install(fresh.ada, mounted("user-ada"));
    const assertGatewayRefuses = async (target?: string[]) => {
      await gateway.stop("SIGKILL");
      await startGateway(target);
      await until("the gateway serves", async () => (await httpGet(fresh.ada)).statusCode === 200, WAIT_MS);
      assert.equal((await httpGet(old.ada)).statusCode, 403);
    };
    await kill([PD]);
    await assertGatewayRefuses(["--stores", cluster.address("store-0")]);

    rmSync(cluster.dataDir(PD), { recursive: true });
    cluster.flags[PD] = ["--initial-state", "lost"];
    await cluster.start([PD]);
    await until("a store has reported", async () => (await root.admin.stores()).length > 0, WAIT_MS);
    await assert.rejects(
      callOnce(grpcNet({ tls: old.root }), cluster.address(PD), PdMethods.RebuildRecords, {}, WAIT_MS),
      REVOKED,
    );
    await assertGatewayRefuses();
    await until("the rebuild", async () => (await rheactl(fresh.root, "pd rebuild --yes").ended).code === 0, WAIT_MS);
    assert.equal((await root.admin.clusterInfo()).config?.revocations?.list.length, 2);
  });

  it("stays refused after a restart, and after a restore of an earlier point onto empty disks @long", async () => {
    install(old.root, mounted("agent"));
    const [status = ""] = await freeAddresses(1);
    const agent = rheactl(mounted("agent"), `backup run --to ${at("backup")} --interval 1s --status-listen ${status}`);
    await agent.says(/archiving/, WAIT_MS);
    const untilPointAfter = (sinceMs: number) =>
      until("the agent archives a point", () => pointAfter(status, sinceMs), WAIT_MS).catch((error: unknown) =>
        assert.fail(`${String(error)}; its log:\n${agent.said()}`),
      );
    const earlier = await untilPointAfter(0);
    await revoke();
    await agent.says(/reading settings from PD failed.*is revoked/, WAIT_MS);
    install(fresh.root, mounted("agent"));
    await agent.says(/reading settings from PD works again/, WAIT_MS);
    // Without a write, the next point could take a minute.
    await Promise.all([untilPointAfter(Date.now()), root.put("later", "v")]);
    await agent.stop("SIGTERM");

    await kill([PD, ...STORES]);
    await gateway.stop("SIGKILL");
    const starting = cluster.start(STORES);
    for (const store of STORES) {
      const probe = () =>
        callOnce(grpcNet({ tls: old.root }), cluster.address(store, "raft"), BackupMethods.Probe, {}, WAIT_MS);
      await until(
        `${store} listens`,
        () =>
          probe().then(
            () => true,
            (error: unknown) => RheaError.from(error).code !== "UNAVAILABLE",
          ),
        WAIT_MS,
      );
    }
    await assertStoresRefuse(); // without PD
    await Promise.all([starting, cluster.start([PD]), startGateway()]);
    await assertOnlyNewOnesWork();

    await kill([PD, ...STORES]);
    await gateway.stop("SIGKILL");
    for (const member of [PD, ...STORES]) rmSync(cluster.dataDir(member), { recursive: true });
    await (await cluster.open()).close();
    const { code, err } = await rheactl(fresh.root, `restore --from ${at("backup")} --at ${earlier} --yes`).ended;
    assert.equal(code, 0, err);
    root = await open(fresh.root);
    await Promise.all([untilStoresKnow(), untilReplicated(root), startGateway()]);
    await assertOnlyNewOnesWork();
    assert.equal(await root.containsKey("later"), false);
    assert.match((await rheactl(fresh.root, "cluster").ended).out, /revoked +client\/ada: certificates from before 2/);
  });
});
