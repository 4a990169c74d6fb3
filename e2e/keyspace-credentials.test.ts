/** etcd clients keep their credentials and limits: company CAs, intermediates, passwords and large requests. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect, type ConnectionOptions } from "node:tls";
import type { TlsFiles } from "@rhea/common";
import { closersPerTest, succeeds } from "@rhea/testkit";
import { responseTo } from "./harness/probes.js";
import { until, rheactlOutput } from "./harness/process.js";
import { dial, join as relay, listen } from "./harness/proxy.js";
import { etcdctl, itWithEtcd } from "./harness/real-etcd.js";
import { STORES, TlsCluster, untilReplicated } from "./harness/tls-cluster.js";
import { AUTH_SETUP } from "./migration/move.js";

const CLIENT = "-addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth";
const PASSWORD = "--user root:rootpw";

describe("existing etcd credentials", function () {
  this.timeout(180_000);
  const closers = closersPerTest();
  let cluster: TlsCluster;
  let files: TlsFiles;
  /** The dedicated ports of `orders` on all stores, that of `copy` on the first, and its shared port. */
  let orders: string[], copy: string, shared: string;
  const at = (file: string) => join(cluster.dataDir("pki"), file);
  const as = (name: string) => `--cert ${at(`${name}.crt`)} --key ${at(`${name}.key`)}`;
  const ctl = (url: string, line: string, input?: string) => etcdctl(url, `--cacert ${files.caFile} ${line}`, input);
  const billing = () => shared.replace("127.0.0.1", "localhost");

  function issue(file: string, commonName: string, ca?: string, extensions = ""): void {
    const signer = ca === undefined ? "" : `-CA ${ca}.crt -CAkey ${ca}.key`;
    const args = `req -x509 -newkey rsa:2048 -nodes -days 2 -keyout ${file}.key -out ${file}.crt ${signer} ${extensions}`;
    execFileSync("openssl", [...args.trim().split(/ +/), "-subj", `/CN=${commonName}`], {
      cwd: at(""),
      stdio: "ignore",
    });
  }

  const rheactl = (line: string) => rheactlOutput(cluster.rheactlArgs(files, line));

  /** Selects the keyspace by server name. */
  const tlsOptions = (keyspace: string, name?: string) => ({
    host: "127.0.0.1",
    port: Number(new URL(shared).port),
    servername: `${keyspace}.etcd.test`,
    ca: readFileSync(files.caFile),
    ...(name === undefined ? {} : { cert: readFileSync(at(`${name}.crt`)), key: readFileSync(at(`${name}.key`)) }),
  });

  /** Calls a KV method for one key through the JSON gateway. Returns the HTTP status and body. */
  async function post(options: ConnectionOptions, method: string, fields = {}): Promise<string> {
    const sent = request({ method: "POST", path: `/v3/kv/${method}`, createConnection: () => connect(options) });
    const response = await responseTo(sent, JSON.stringify({ key: "aw==", ...fields }));
    return `${response.statusCode} ${await text(response)}`;
  }
  const range = (options: ConnectionOptions) => post(options, "range");

  before(async () => {
    cluster = new TlsCluster([], "--etcd.server-names billing=localhost --etcd.keyspace-domain etcd.test".split(" "));
    cluster.dnsNames.push("localhost", "*.etcd.test");
    const free = await cluster.pickAddresses(4);
    const ports = free.map((address) => address.replace(/.*:/, ""));
    for (const [i, store] of STORES.entries())
      cluster.flags[store] = [
        "--etcd.address",
        "127.0.0.1:0",
        "--etcd.keyspace-ports",
        `orders=${ports[i + 1]}${i === 0 ? `,copy=${ports[0]}` : ""}`,
      ];
    [copy = "", ...orders] = free.map((address) => `https://${address}`);
    mkdirSync(at(""));
    issue("orders", "orders");
    issue("company", "Company CA");
    issue("middle", "Issuing CA", "orders");
    issue("limited", "Limited CA", "orders", "-addext nameConstraints=critical,permitted;DNS:inside.test");
    issue("direct", "root", "orders", CLIENT);
    issue("chain", "root", "middle", CLIENT);
    issue("outside", "root", "limited", `${CLIENT} -addext subjectAltName=DNS:outside.test`);
    issue("employee", "root", "company", CLIENT);
    issue("clerk", "clerk", "company", CLIENT);
    appendFileSync(at("chain.crt"), readFileSync(at("middle.crt")));
    appendFileSync(at("outside.crt"), readFileSync(at("limited.crt")));
    writeFileSync(at("both.crt"), Buffer.concat([readFileSync(at("orders.crt")), readFileSync(at("company.crt"))]));
    const kv = await cluster.open();
    shared = (await kv.admin.stores())[0]?.store?.etcdUrl ?? "";
    files = await cluster.certificate("admin", "root");
    await rheactl(
      `keyspace create orders --client-ca ${at("both.crt")} --client-names root --password-login on --max-txn-ops 1024 --max-request-bytes 10485760`,
    );
    await rheactl(`keyspace create billing --client-ca ${at("company.crt")} --client-names clerk`);
    await untilReplicated(kv);
  });
  after(() => cluster.close());

  itWithEtcd("admits direct, intermediate and company certificates by port and by server name", async () => {
    for (const name of ["direct", "chain", "employee"]) {
      await ctl(orders[0]!, `${as(name)} get /case/tls`);
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const)
        assert.match(await range({ ...tlsOptions("orders", name), maxVersion }), /^200 /);
    }
    await ctl(shared, `${as("direct")} get /case/tls`);
    await assert.rejects(ctl(shared, `${as("chain")} get k`), /own port or server name/);
    await assert.rejects(ctl(orders[0]!, `${as("outside")} get k`), /do not verify the certificate/);
  });

  it("trusts an issuing CA without its root, and a shared CA only with client names or auth", async () => {
    await rheactl(`keyspace create team --client-ca ${at("middle.crt")}`);
    assert.match(await range(tlsOptions("team", "chain")), /^403 .*shared CA/);
    await rheactl("keyspace set team --client-names *");
    await until("the names apply", async () => (await range(tlsOptions("team", "chain"))).startsWith("200 "));
    assert.match(await range(tlsOptions("team", "direct")), /^403 .*do not verify/);
  });

  itWithEtcd("keeps two keyspaces under one CA apart", async () => {
    await ctl(orders[0]!, `${as("employee")} put apart 1`);
    assert.equal(await ctl(billing(), `${as("clerk")} get apart`), "");
    await assert.rejects(ctl(billing(), `${as("employee")} get apart`), /not among the keyspace's client names/);
    await assert.rejects(ctl(orders[0]!, `${as("clerk")} get apart`), /not among the keyspace's client names/);
  });

  it("resumes no TLS session", async () => {
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      const socket = connect({ ...tlsOptions("billing", "clerk"), maxVersion }).resume();
      const [session] = (await once(socket, "session")) as [Buffer];
      for (const keyspace of ["billing", "orders"])
        assert.match(await range({ ...tlsOptions(keyspace), maxVersion, session }), /^403 .*no certificate/);
      socket.destroy();
    }
  });

  itWithEtcd("lists member URLs that lead to the same keyspace", async () => {
    for (const [url, name] of [
      [orders[0]!, "employee"],
      [billing(), "clerk"],
      [shared, "direct"],
    ] as const) {
      await ctl(url, `${as(name)} put members ${name}`);
      // The list omits the dedicated port of a store that is slow to report it.
      const urls = await until("every member has a URL", async () => {
        const listed = new Set((await ctl(url, `${as(name)} member list`)).match(/https:[^,]+/g));
        return listed.size >= 3 && listed;
      });
      assert.equal(urls.size, 3);
      for (const one of urls) assert.equal(await ctl(one, `${as(name)} get members --print-value-only`), `${name}\n`);
    }
  });

  itWithEtcd("lists the load balancer through which a client came, on shared and dedicated ports", async () => {
    for (const [url, name] of [
      [orders[0]!, "employee"],
      [shared, "direct"],
    ] as const) {
      const balancer = closers.keep(await listen((near) => relay(near, dial(new URL(url).host))));
      const stable = `https://${balancer.address}`;
      const rows = await until("every member has a URL", async () => {
        const lines = (await ctl(stable, `${as(name)} endpoint status --cluster`)).trim().split("\n");
        return lines.length === 4 && lines;
      });
      assert.equal(rows.filter((row) => row.startsWith(`${stable},`)).length, 1);
    }
  });

  itWithEtcd("applies each keyspace's request limits", async () => {
    const txn = `\n${Array.from({ length: 500 }, (_, i) => `put limits/${i} v\n`).join("")}\n\n`;
    const value = "x".repeat(1_900_000);
    await ctl(orders[0]!, `${as("direct")} txn`, txn);
    await ctl(orders[0]!, `${as("direct")} put big`, value);
    await assert.rejects(ctl(billing(), `${as("clerk")} txn`, txn), /too many operations/);
    await assert.rejects(ctl(billing(), `${as("clerk")} put big`, value), /request is too large/);
  });

  itWithEtcd("admits passwords only while auth is on, also after a restore @long", async () => {
    const url = orders[0]!;
    await assert.rejects(ctl(url, "get k"), /needs auth to be enabled/);
    const steps = ["put /app/a 1", "put /private/b 2", ...AUTH_SETUP];
    for (const step of steps) await ctl(url, `${as("direct")} ${step}`);
    try {
      await until("root logs in", () => succeeds(ctl(url, `${PASSWORD} get /case/tls`)));
      await assert.rejects(ctl(url, `${PASSWORD} auth disable`), /would lock this client out/);
      await ctl(url, `${PASSWORD} snapshot save ${at("db")}`);
    } finally {
      await ctl(url, `${as("direct")} auth disable`);
    }
    await assert.rejects(ctl(url, "get k"), /needs auth to be enabled/);
    await rheactl(`keyspace restore copy ${at("db")} --password-login on`);
    assert.equal(await ctl(copy, "--user app:apppw get /app/a"), "/app/a\n1\n");
    await assert.rejects(ctl(copy, "--user app:apppw get /private/b"), /permission denied/);
    await assert.rejects(ctl(copy, "--user app:wrong get /private/b"), /authentication failed/);
    await assert.rejects(ctl(copy, "get /private/b"), /user name is empty/);
  });

  it("stores a value of the largest size @long", async () => {
    const value = randomBytes((10 << 20) - 16).toString("base64");
    // On a busy machine, replicating it can take longer than etcd's request timeout.
    const answered = async () => {
      const response = await post(tlsOptions("orders", "direct"), "put", { key: btoa("largest"), value });
      return !response.includes("request timed out") && response;
    };
    assert.match(await until("the put is answered", answered, 60_000), /^200 /);
  });

  it("backs up and restores the settings, and a value above the default limit @long", async () => {
    await rheactl(
      `keyspace create saved --client-ca ${at("company.crt")} --client-names clerk --password-login on --max-txn-ops 9 --max-request-bytes 10Mi`,
    );
    const value = randomBytes(2_200_000).toString("base64");
    assert.match(await post(tlsOptions("saved", "clerk"), "put", { value }), /^200 /);
    const { keyspaces } = (await cluster.connect("admin", "root")).admin;
    const before = await keyspaces.describe("saved");
    await rheactl(`backup run --once --to ${at("backup")}`);
    await rheactl("keyspace delete saved --yes");
    await until("it is deleted", async () => (await keyspaces.describe("saved")) === undefined, 60_000);
    await rheactl(`restore --from ${at("backup")} --keyspace saved --yes`);
    assert.deepEqual((await keyspaces.describe("saved"))?.settings, before?.settings);
    assert.ok((await range(tlsOptions("saved", "clerk"))).includes(value));
  });
});
