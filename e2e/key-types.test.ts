/** Every port and client accepts the largest keys that `tls.keySize` can request. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { dirname, join } from "node:path";
import type { RheaClient } from "@rhea/client";
import type { TlsFiles } from "@rhea/common";
import { folderPerSuite } from "@rhea/testkit";
import { Driver, type Entry } from "./clients/driver.js";
import { JavaHost } from "./clients/java-host.js";
import { PYTHON, go, hasClientTools, installPythonClient } from "./harness/clients.js";
import { companyCa, companyLeaf } from "./harness/company-pki.js";
import { hasJavaTools } from "./harness/java.js";
import { inClone } from "./harness/page.js";
import { responseTo } from "./harness/probes.js";
import { PROGRAMS, launch, until } from "./harness/process.js";
import { CLUSTER_ID, PD, TlsCluster, tlsFlags } from "./harness/tls-cluster.js";

const VERSIONS = ["TLSv1.2", "TLSv1.3"] as const;

async function statusOf(url: string, files: TlsFiles, maxVersion: (typeof VERSIONS)[number], body?: string) {
  const [ca, cert, key] = [files.caFile, files.certFile, files.keyFile].map((file) => readFileSync(file));
  const options = { ca, cert, key, maxVersion, method: body ? "POST" : "GET", agent: false };
  return (await responseTo(request(url, options), body)).resume().statusCode;
}

for (const key of [
  { algorithm: "ECDSA", size: 384 },
  { algorithm: "RSA", size: 4_096 },
] as const)
  describe(`a cluster with ${key.algorithm} keys of ${key.size} bits @long`, function () {
    this.timeout(300_000);
    const folder = folderPerSuite();
    let cluster: TlsCluster;
    let kv: RheaClient;
    let ada: TlsFiles;
    let gatewayUrl = "";

    // Opening it uses the ports of PD, the stores and raft.
    before(async () => {
      cluster = new TlsCluster([], ["--etcd.address", "127.0.0.1:0"]);
      cluster.issue = (wanted) => companyLeaf(wanted, key);
      kv = await cluster.open();
      await kv.admin.setClusterConfig({
        users: { list: [{ name: "ada", grants: [{ allKeys: true, access: "read" }] }] },
      });
      await kv.put("a", "1");
      await cluster.untilKnown("ada");
      ada = await cluster.certificate("client", "ada");
      const users = folder("users");
      mkdirSync(users);
      const files = { "ca.crt": ada.caFile, "user-ada.crt": ada.certFile, "user-ada.key": ada.keyFile };
      for (const [name, source] of Object.entries(files)) copyFileSync(source, join(users, name));
      writeFileSync(join(users, "users.json"), JSON.stringify([{ name: "ada", serviceAccounts: [] }]));
      const gateway = launch(PROGRAMS.gateway, [
        ...["--pd", cluster.address(PD), "--cluster-id", String(CLUSTER_ID), "--address", "127.0.0.1:0"],
        ...[...tlsFlags(await cluster.certificate("gateway", "gateway")), "--users-dir", users],
      ]);
      [, gatewayUrl = ""] = await gateway.says(/ready: url (\S+),/, 60_000);
    });
    after(() => cluster.close());

    it("serves HTTP and the etcd API under both versions of TLS", async () => {
      const ca = companyCa("orders");
      const clientCas = { certificates: [new X509Certificate(ca.certPem).raw] };
      await kv.admin.keyspaces.create("orders", { settings: { clientCas } }, { timeoutMs: 60_000 });
      const url = `${(await kv.admin.stores())[0]?.store?.etcdUrl}/v3/kv/range`;
      const root = await cluster.certificate("", "root", CLUSTER_ID, 0, ca);
      for (const version of VERSIONS) {
        assert.equal(await statusOf(`${gatewayUrl}/v1/kv/a`, ada, version), 200);
        await until(version, async () => (await statusOf(url, root, version, '{"key":"YQ=="}')) === 200, 60_000);
      }
    });

    it("serves the Go, Java and Python clients (needs Go and .ci/install python-client java)", async function () {
      if (!hasClientTools() || !hasJavaTools()) this.skip();
      await go(["build", "-o", folder("driver"), "."], inClone("e2e/clients/driver"));
      const env = await installPythonClient(folder());
      const python = [PYTHON, inClone("e2e/clients/driver/main.py")];
      const commands = [[folder("driver")], [...python, "blocking"], [...python, "asyncio"]];
      const args = [dirname(ada.caFile), gatewayUrl];
      using java = await JavaHost.start();
      for (const command of [...commands, undefined]) {
        const driver = command ? new Driver([...command, ...args], env) : java.driver(args);
        const entry = await driver.call<Entry>("get", { key: "a" }).finally(() => driver.signal("SIGKILL"));
        assert.equal(entry.value, "1");
      }
    });
  });
