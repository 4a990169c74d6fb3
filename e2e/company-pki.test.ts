/** Real processes under an intermediate CA refuse the other CAs of the same root, on every port. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError, callOnce, withClosers, type TlsFiles } from "@rhea/common";
import { embed } from "@rhea/embedded";
import type { KeyPair } from "@rhea/operator";
import { KvMethods, PdMethods, RaftMethods } from "@rhea/proto";
import { connectKeyspaceStore } from "@rhea/resources/env-node";
import { ISSUER_MARK, grpcNet } from "@rhea/rpc";
import { companyCa } from "./harness/company-pki.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { responseTo } from "./harness/probes.js";
import { PROGRAMS, launch, until } from "./harness/process.js";
import { CLUSTER_ID, PD, TlsCluster, tlsFlags } from "./harness/tls-cluster.js";

const read = (file: string) => readFileSync(file, "utf8");
const OTHER_ISSUER = /was issued by "CN=(other|root)", which is not an issuer/;

describe("a cluster under a company's intermediate CA", function () {
  this.timeout(120_000);
  let [root, given, other]: KeyPair[] = [];
  let cluster: TlsCluster;
  let kv: RheaClient;

  /** A certificate from `ca`, with the CA file of the cluster. */
  const from = (ca: KeyPair | undefined, role: string, name: string, clusterId = CLUSTER_ID) =>
    cluster.certificate(role, name, clusterId, 0, ca);
  const outcomeOf = (tls: TlsFiles, address: string, method: object = PdMethods.GetStores, clusterId = CLUSTER_ID) =>
    callOnce(grpcNet({ tls }), address, method as typeof PdMethods.GetStores, { header: { clusterId } }, 30_000).then(
      () => "accepted",
      (error: unknown) => RheaError.from(error).message,
    );
  const overHttps = async (url: string, { caFile, certFile, keyFile }: TlsFiles, body?: string) => {
    const tls = { ca: read(caFile), cert: read(certFile), key: read(keyFile) };
    const response = await responseTo(request(url, { ...tls, method: body ? "POST" : "GET", agent: false }), body);
    return `${response.statusCode} ${await text(response)}`;
  };

  before(async () => {
    root = companyCa("root");
    [given, other] = [companyCa("given", root), companyCa("other", root)];
    cluster = new TlsCluster([], ["--etcd.address", "127.0.0.1:0"]);
    cluster.useCa(given, given.certPem + root.certPem);
    kv = await cluster.open();
  });
  after(() => cluster.close());

  it("refuses other CAs and the root itself at PD, stores and both raft ports", async () => {
    const store = "store-0";
    const calls = [
      ["admin", cluster.address(PD), PdMethods.GetStores],
      ["admin", cluster.address(store), KvMethods.Routes],
      ["pd", cluster.address(PD, "raft"), RaftMethods.Admission],
      ["store", cluster.address(store, "raft"), RaftMethods.Admission],
    ] as const;
    for (const [role, address, method] of calls)
      for (const ca of [other, root])
        assert.match(await outcomeOf(await from(ca, role, "x"), address, method), OTHER_ISSUER);
    assert.equal(await outcomeOf(await from(given, "admin", "x"), cluster.address(PD)), "accepted");
  });

  it("refuses a server from another CA", async () => {
    const server = grpcNet({ tls: await from(other, "pd", PD) }).createServer();
    try {
      const outcome = await outcomeOf(await from(given, "admin", "x"), await server.listen("127.0.0.1:0"));
      assert.match(outcome, /TLS: the certificate of \S+ was issued by "CN=other"/);
    } finally {
      await server.close(0);
    }
  });

  it("needs no root in the CA file", async () => {
    const [address = ""] = await freeAddresses(1);
    const files = [await from(given, "store", "store-1"), await from(given, "admin", "app")] as const;
    for (const { caFile } of files) writeFileSync(caFile, given!.certPem);
    await withClosers(async (closers) => {
      const node = closers.keep(await embedAt(address, "rootless", ...files));
      await node.put("a", "1");
      assert.notEqual(await outcomeOf(await from(other, "admin", "x"), address, KvMethods.Routes), "accepted");
      await closers.close();
    });
  });

  it("accepts a further CA on an embedded node for as long as its CA file names it", async () => {
    const [address = ""] = await freeAddresses(1);
    const store = await from(given, "store", "store-1");
    const [byOther, byRoot] = [await from(other, "admin", "x"), await from(root, "admin", "x")];
    const ask = (tls: TlsFiles) => outcomeOf(tls, address, KvMethods.Routes);
    await withClosers(async (closers) => {
      closers.keep(await embedAt(address, "embedded", store, await from(given, "admin", "app")));
      assert.match(await ask(byOther), OTHER_ISSUER);
      writeFileSync(store.caFile, given!.certPem + other!.certPem + root!.certPem);
      await until("the other CA is accepted", async () => (await ask(byOther)) === "accepted");
      assert.match(await ask(byRoot), OTHER_ISSUER);
      const connected = closers.keep(await connect({ stores: [address], tls: byOther, timeoutMs: 2_000 }));
      await until("a put", () => connected.put("a", "1").then(() => true));
      writeFileSync(store.caFile, `${given!.certPem}${ISSUER_MARK}\n${root!.certPem}`);
      await until("the root is accepted", async () => (await ask(byRoot)) === "accepted");
      assert.match(await ask(byOther), OTHER_ISSUER);
      await until("its open connection ends", () =>
        connected.get("a").then(
          () => false,
          () => true,
        ),
      );
      await closers.close();
    });
  });

  it("refuses them at the gateway", async () => {
    await kv.admin.setClusterConfig({
      users: { list: [{ name: "ada", grants: [{ allKeys: true, access: "read" }] }] },
    });
    await kv.put("a", "1");
    await cluster.untilKnown("ada");
    const [ada, folder] = [await from(given, "client", "ada"), cluster.dataDir("users")];
    mkdirSync(folder);
    const files = { "ca.crt": ada.caFile, "user-ada.crt": ada.certFile, "user-ada.key": ada.keyFile };
    for (const [name, source] of Object.entries(files)) copyFileSync(source, join(folder, name));
    writeFileSync(join(folder, "users.json"), JSON.stringify([{ name: "ada", serviceAccounts: [] }]));
    const gateway = launch(PROGRAMS.gateway, [
      ...["--pd", cluster.address(PD), "--cluster-id", String(CLUSTER_ID), "--address", "127.0.0.1:0"],
      ...[...tlsFlags(await from(given, "gateway", "gateway")), "--users-dir", folder],
    ]);
    const [, url = ""] = await gateway.says(/ready: url (\S+),/, 60_000);
    assert.equal(await overHttps(`${url}/v1/kv/a`, ada), "200 1");
    for (const ca of [other, root])
      assert.match(await overHttps(`${url}/v1/kv/a`, await from(ca, "client", "ada")), /^401 .*is not an issuer/);
  });

  it("admits to a keyspace only that keyspace's CA", async () => {
    const own = companyCa("orders", root);
    const clientCas = { certificates: [new X509Certificate(own.certPem).raw] };
    await kv.admin.keyspaces.create("orders", { settings: { clientCas } }, { timeoutMs: 60_000 });
    const url = `${(await kv.admin.stores())[0]?.store?.etcdUrl}/v3/kv/range`;
    const range = async (ca: KeyPair | undefined) => overHttps(url, await from(ca, "", "root"), '{"key":"YQ=="}');
    await until("the keyspace serves", async () => (await range(own)).startsWith("200"), 60_000);
    for (const ca of [companyCa("orders", root), other, given, root]) assert.match(await range(ca), /^403/);

    // The client of RheaData verifies the store in turn.
    const { certFile, keyFile } = await from(own, "", "root");
    const readTrusting = async (ca: KeyPair | undefined) => {
      const tls = { ca: ca!.certPem + root!.certPem, cert: read(certFile), key: read(keyFile) };
      const store = connectKeyspaceStore({ name: "orders", addresses: [new URL(url).host], tls });
      return store.read(["a"]).finally(() => store.close());
    };
    await readTrusting(given);
    await assert.rejects(readTrusting(other), { message: /was issued by "CN=given", which is not an issuer/ });
  });

  it("keeps a host and its guest apart under one root", async () => {
    const [guest, guestId] = [companyCa("guest", root), CLUSTER_ID + 1];
    await kv.admin.addGuest({ clusterId: guestId, hasData: false, authorities: guest.certPem + root!.certPem });
    const ask = async (ca: KeyPair | undefined, clusterId: number) =>
      outcomeOf(await from(ca, "admin", "x", clusterId), cluster.address(PD), PdMethods.GetStores, clusterId);
    await until("the guest is admitted", async () => (await ask(guest, guestId)) === "accepted");
    for (const ca of [other, root, given]) assert.match(await ask(ca, guestId), /is not an issuer/);
    for (const ca of [other, root, guest]) assert.match(await ask(ca, CLUSTER_ID), /is not an issuer/);
    assert.equal(await ask(given, CLUSTER_ID), "accepted");
  });

  function embedAt(address: string, folder: string, store: TlsFiles, admin: TlsFiles) {
    return embed({
      clusterId: CLUSTER_ID,
      initialServerList: address,
      storeEngineOptions: {
        rocksDBOptions: { dbPath: cluster.dataDir(folder) },
        serverAddress: { port: Number(address.split(":")[1]) },
      },
      tls: { ...store, clientCertFile: admin.certFile, clientKeyFile: admin.keyFile },
      logLevel: "error",
    });
  }
});
