/** Logins to a gateway under TLS, in front of real stores. The Kubernetes tests have the real API server. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { Agent, createServer, request, type RequestOptions, type Server } from "node:https";
import { dirname, join } from "node:path";
import { json, text } from "node:stream/consumers";
import type { TlsFiles } from "@rhea/common";
import { listenOn, nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
import { policyCallsOf } from "@rhea/proto";
import { Driver } from "./clients/driver.js";
import { JavaHost } from "./clients/java-host.js";
import { exportedExpiry, expiryIn } from "./harness/certificate-expiry.js";
import { PYTHON, go, hasClientTools } from "./harness/clients.js";
import { startNginx } from "./harness/nginx.js";
import { hasJavaTools } from "./harness/java.js";
import { inClone } from "./harness/page.js";
import { responseTo } from "./harness/probes.js";
import { PROGRAMS, areInstalled, launch, run, until, type Running } from "./harness/process.js";
import { CLUSTER_ID, PD, TlsCluster } from "./harness/tls-cluster.js";

const AUDIENCE = "rheakv.io/ns/demo";
const read = (file: string) => readFileSync(file, "utf8");
const pairOf = ({ certFile, keyFile }: TlsFiles) => ({ cert: read(certFile), key: read(keyFile) });

/** The stand-in for the API server takes the last part for the ServiceAccount's name. */
function tokenOf(account: string): string {
  const claims = Buffer.from(JSON.stringify({ aud: [AUDIENCE], exp: 2 ** 33 })).toString("base64url");
  return `e30.${claims}.${account}`;
}

const bearer = (account: string): RequestOptions => ({ headers: { authorization: `Bearer ${tokenOf(account)}` } });

/** A certificate of the user ada and the host kv.example.com, from a new CA. */
async function fromOtherCa() {
  const validity = { nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng };
  const ca = await createCa({ name: "other", ...validity });
  const names = {
    commonName: "ada",
    dnsNames: ["kv.example.com"],
    ipAddresses: ["127.0.0.1"],
    uri: `rhea://${CLUSTER_ID}/client/ada`,
  };
  const { certPem: cert, keyPem: key } = await issue({ ca, usages: "both", ...names, ...validity });
  return { ca: ca.certPem, pair: { cert, key } };
}

describe("a gateway under TLS", function () {
  this.timeout(120_000);
  let cluster: TlsCluster;
  let gateway: Running;
  let apiServer: Server;
  let [url, ca] = ["", ""];
  let own: TlsFiles;
  let ada: RequestOptions;
  const at = (file = "") => join(cluster.dataDir("gateway"), file);
  const send = (path: string, options: RequestOptions, body?: string) =>
    responseTo(request(url + path, { ca, agent: false, ...options }), body);
  const get = async (options: RequestOptions, key = "ada/1") => {
    const response = await send(`/v1/kv/${key}`, options);
    return `${response.statusCode ?? 0} ${await text(response)}`;
  };
  const untilGets = (options: RequestOptions, pattern: RegExp, key?: string) =>
    until(String(pattern), async () => pattern.test(await get(options, key).catch(String)));
  const setUsers = (...more: string[]) => {
    const users = ["ada", "root", ...more].map((name) => ({
      name,
      serviceAccounts: [name, "shared"].map((account) => ({ namespace: "team", name: account })),
    }));
    writeFileSync(at("users.json"), JSON.stringify(users.slice(0, 2)));
    writeFileSync(at("users-0.json"), JSON.stringify(users.slice(2)));
  };
  const writePair = (name: string, { cert, key }: { cert: string; key: string }) => {
    writeFileSync(at(`${name}.crt`), cert);
    writeFileSync(at(`${name}.key`), key);
  };

  before(async () => {
    cluster = new TlsCluster();
    const root = await cluster.open();
    const list = ["ada", "bob"].map((name) => ({ name, grants: [{ prefix: `${name}/`, access: "write" }] }));
    await root.admin.setClusterConfig({ users: { list } });
    for (const { name } of list) await root.put(`${name}/1`, name);
    const history = { versions: 10, maxAgeMs: 3_600_000 };
    for (const { name } of list) await policyCallsOf(root).set({ prefix: `${name}/kept/`, name, history });
    await cluster.untilKnown("bob");
    mkdirSync(at());
    cluster.dnsNames.push("demo-gateway.rhea.svc");
    own = await cluster.certificate("gateway", "gateway");
    [ca, ada] = [read(own.caFile), pairOf(await cluster.certificate("client", "ada"))];
    for (const name of ["ada", "bob", "root"])
      writePair(`user-${name}`, pairOf(await cluster.certificate(name === "root" ? "admin" : "client", name)));
    writePair("tls", pairOf(own));
    writePair("extra", (await fromOtherCa()).pair);
    copyFileSync(own.caFile, at("ca.crt"));
    writeFileSync(at("token"), "own");
    setUsers();
    apiServer = createServer(pairOf(own), (incoming, response) => {
      void json(incoming).then((review) => {
        const { token, audiences } = (review as { spec: { token: string; audiences: string[] } }).spec;
        const user = { username: `system:serviceaccount:team:${token.split(".")[2] ?? ""}` };
        response.statusCode = incoming.headers.authorization === "Bearer own" ? 201 : 403;
        if (!token.endsWith(".hanging"))
          response.end(JSON.stringify({ status: { authenticated: true, audiences, user } }));
      });
    });
    gateway = launch(PROGRAMS.gateway, [
      ...["--pd", cluster.address(PD), "--cluster-id", String(CLUSTER_ID), "--address", "127.0.0.1:0"],
      "--heartbeat-ms=100",
      "--audit.enabled",
      ...["--tls.ca-file", own.caFile, "--tls.cert-file", at("tls.crt"), "--tls.key-file", at("tls.key")],
      ...["--tls.extra-cert-file", at("extra.crt"), "--tls.extra-key-file", at("extra.key"), "--users-dir", at()],
      ...["--token-review.audience", AUDIENCE, "--token-review.credentials-dir", at()],
      ...["--token-review.url", `https://${await listenOn(apiServer, "127.0.0.1:0", "the API server")}`],
    ]);
    [, url = ""] = await gateway.says(/ready: url (\S+),/, 60_000);
  });
  after(async () => {
    await cluster.close();
    apiServer.close();
  });

  it("gives a token or a certificate its user's keys and no others", async () => {
    const value = "v".repeat(500_000);
    for (const login of [ada, bearer("ada")])
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
        await text(await send("/v1/kv/ada/large", { ...login, maxVersion, method: "PUT" }, value));
        assert.ok((await get({ ...login, maxVersion }, "ada/large")) === `200 ${value}`);
        assert.match(await get(login, "bob/1"), /^403 .*PERMISSION_DENIED/);
      }
  });

  it("records the caller as the author of a write, and shows history only with a grant", async () => {
    const since = new Date().toISOString();
    const transaction = JSON.stringify({ puts: [{ key: "ada/kept/k", value: "2" }] });
    await text(await send("/v1/kv/ada/kept/k", { ...ada, method: "PUT" }, "1"));
    await text(await send("/v1/txn", { ...bearer("ada"), method: "POST" }, transaction));
    await text(await send("/v1/batch", { ...bearer("ada"), method: "POST" }, "DELETE /v1/kv/ada/kept/k 0\n"));
    const { versions } = (await json(await send("/v1/history/ada/kept/k", ada))) as { versions: { author: string }[] };
    const authors = versions.map(({ author }) => author);
    assert.deepEqual(authors, ["ada", "ada", "ada"]);
    for (const path of ["history/bob/kept/k", `kv/bob/kept/k?at=${since}`, `kv?prefix=bob/kept/&at=${since}`])
      assert.match(await text(await send(`/v1/${path}`, ada)), /PERMISSION_DENIED/);
  });

  it("lets the Go, Java and Python clients log in (needs Go and .ci/install python-client java)", async function () {
    if (!hasClientTools() || !hasJavaTools()) this.skip();
    const { certFile } = await cluster.certificate("client", "ada");
    const [withCertificate, withToken] = [dirname(certFile), cluster.dataDir("pod")];
    mkdirSync(withToken);
    writeFileSync(join(withToken, "ca.crt"), ca);
    writeFileSync(join(withToken, "token"), tokenOf("ada"));
    await go(["build", "-o", cluster.dataDir("driver"), "."], inClone("e2e/clients/driver"));
    const commands = [[cluster.dataDir("driver")], [PYTHON, inClone("e2e/clients/driver/main.py"), "blocking"]];
    const env = { PYTHONPATH: inClone("clients/python/src") };
    using java = await JavaHost.start();
    for (const command of [...commands, undefined])
      for (const directory of [withCertificate, withToken]) {
        const client = command ? new Driver([...command, directory, url], env) : java.driver([directory, url]);
        try {
          assert.equal((await client.call<{ value: string }>("get", { key: "ada/1" })).value, "ada");
          await assert.rejects(client.call("put", { key: "bob/1", value: "" }), { code: "PERMISSION_DENIED" });
          await client.call("sequence", { key: "ada/ids", count: 1 });
        } finally {
          client.signal("SIGKILL");
        }
      }
  });

  it("gives no access through another user's cursor, position or lock handle", async () => {
    const ask = async (path: string, options: RequestOptions) =>
      (await json(await send(path, options))) as Record<"cursor" | "position" | "handle" | "code", string>;
    await text(await send("/v1/kv/ada/3", { ...ada, method: "PUT" }));
    const { cursor, position } = await ask("/v1/kv?prefix=ada/&limit=1&forWatch=true", ada);
    const { handle } = await ask("/v1/locks/ada/job?leaseMs=60000", { ...ada, method: "POST" });
    setUsers("bob");
    await untilGets(bearer("bob"), /^200 bob/, "bob/1");
    for (const [method, path] of [
      ["GET", `/v1/kv?cursor=${cursor}`],
      ["GET", `/v1/watch?from=${position}`],
      ["PUT", `/v1/locks/ada/job?leaseMs=60000&handle=${handle}`],
      ["DELETE", `/v1/locks/ada/job?handle=${handle}`],
    ] as const)
      assert.equal((await ask(path, { ...bearer("bob"), method })).code, "PERMISSION_DENIED", path);
    await gateway.says(/"operation":"unlock","keys":\["ada\/job"\],"outcome":"denied"/);
    assert.ok(!gateway.said().includes(handle));
  });

  it("keeps each user's idempotency keys apart", async () => {
    const time = Date.now().toString(16).padStart(12, "0");
    const key = { "idempotency-key": `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-000000000000` };
    const take = async (user: string, name: string) => {
      const headers = { ...(bearer(user).headers as object), ...key };
      return text(await send(`/v1/sequences/${name}`, { method: "POST", headers }));
    };
    setUsers("bob");
    await untilGets(bearer("bob"), /^200 bob/, "bob/1");
    for (const user of ["ada", "bob", "ada", "bob"]) assert.match(await take(user, `${user}/n`), /"start":0/);
    assert.match(await take("bob", "bob/other"), /IDEMPOTENCY_KEY_REUSED/);
  });

  it("checks the grants of each call in a batch", async () => {
    const statusesOf = async (user: string) => {
      const session = (seq: number) => `session:${Buffer.alloc(20, user).toString("hex")},${seq},1,${Date.now()}`;
      const calls = [`${user}/batched`, "other/batched"].map((key, at) => `PUT /v1/kv/${key} 1 ${session(at + 1)}\nv`);
      const results = await text(await send("/v1/batch", { ...bearer(user), method: "POST" }, calls.join("")));
      return [0, 1].map((index) => new RegExp(`${index} (\\d{3}) \\d+[ \\n]`).exec(results)?.[1]);
    };
    setUsers("bob");
    await untilGets(bearer("bob"), /^200 bob/, "bob/1");
    for (const user of ["ada", "bob"]) {
      assert.deepEqual(await statusesOf(user), ["204", "403"]);
      assert.equal(await get(bearer(user), `${user}/batched`), "200 v");
    }
  });

  it("takes tokens and health checks through the nginx example (needs nginx)", async function () {
    if (!areInstalled("nginx")) this.skip();
    const { host } = new URL(url);
    const nginx = await startNginx(at(), [host, host], "https");
    const { port } = new URL(nginx.url);
    try {
      assert.equal(await get({ ...bearer("ada"), port }), "200 ada");
      assert.match(await get({ ...ada, port }), /^401 .*no credentials/);
      await until("it is ready", async () => (await text(await send("/readyz", { port }))) === "ok\n");
    } finally {
      await nginx.close();
    }
  });

  it("deletes a prefix only within the user's grants, and audits its range", async () => {
    const remove = async (prefix: string) =>
      (await send("/v1/delete-prefix", { ...ada, method: "POST" }, JSON.stringify({ prefix }))).resume().statusCode;
    assert.deepEqual([await remove("ada/old/"), await remove("ada"), await remove("bob/")], [204, 403, 403]);
    assert.equal(await get(ada), "200 ada");
    await gateway.says(/"deletePrefix","ranges":\[{"start":"ada\/old\/","end":"ada\/old0"}\],"outcome":"ok"/);
    await gateway.says(/"deletePrefix".*"start":"bob\/".*"outcome":"denied"/);
  });

  it("says why it refuses a login", async () => {
    const cases: [RequestOptions, RegExp][] = [
      [{}, /^401 .*no credentials.*rheakv.io\/ns\/demo/],
      [{ ...ada, auth: "a:b" }, /^401 .*Bearer TOKEN/],
      [(await fromOtherCa()).pair, /^401 .*not valid for this cluster's CA/],
      [pairOf(await cluster.certificate("admin", "ada")), /^403 .*7\/admin\/ada/],
      [pairOf(await cluster.certificate("client", "ada", 8)), /^403 .*8\/client\/ada/],
      [pairOf(await cluster.certificate("", "ada")), /^403 .*no role/],
      [pairOf(await cluster.certificate("client", "eve")), /^403 .*no user eve/],
      [{ ...ada, headers: { origin: "https://example.com" } }, /^403 .*another origin/],
      [bearer("eve"), /^403 .*team\/eve belongs to no user/],
      [bearer("shared"), /^403 .*both ada and root/],
      [bearer("root"), /^503 .*must name rhea:..7\/client\/root/],
    ];
    for (const [options, expected] of cases) assert.match(await get(options), expected);
  });

  it("names the ServiceAccount of a refusal in the audit log, and never its token", async () => {
    await send("/v1/kv?prefix=bob/", bearer("ada")).then(text);
    await gateway.says(
      /"ada","serviceAccount":"team\/ada","author":"system:serviceaccount:team:ada","address":"127.*"start":"bob\/","end":"bob0".*"denied"/,
    );
    await get(bearer("stray"));
    await gateway.says(/"user":"","serviceAccount":"team\/stray".*"keys":\["ada\/1"\],"outcome":"denied"/);
    assert.doesNotMatch(gateway.said(), /e30\./);
  });

  it("asks for a batch again if its token's review hangs, before a proxy would avoid the gateway", async () => {
    const batch = async (account: string) =>
      text(await send("/v1/batch", { ...bearer(account), method: "POST" }, "GET /v1/kv/ada/1 0\n"));
    await until("a known token works", async () => (await batch("ada")).startsWith("0 200 "));
    assert.match(await batch("hanging"), /"status":429,.*the login has taken 1000 ms/);
  });

  it("answers 503 while it may not review tokens", async () => {
    writeFileSync(at("token"), "unbound");
    const answer = await get(bearer("new"));
    writeFileSync(at("token"), "own");
    assert.match(answer, /^503 .*create TokenReviews/);
  });

  it("adds and removes a user on an open connection and ends its watch, twice", async () => {
    const agent = new Agent({ keepAlive: true });
    for (let round = 0; round < 2; round++) {
      setUsers("bob");
      await untilGets({ ...bearer("bob"), agent }, /^200 bob/, "bob/1");
      const watch = await send("/v1/watch?prefix=bob/", bearer("bob"));
      setUsers();
      assert.match(await text(watch), /event: progress.*PERMISSION_DENIED/s);
      const refusals = () => gateway.said().match(/"team\/bob".*"operation":"watch".*"start":"bob\/".*"denied"/g);
      await until("the audit log has the end of the watch", async () => refusals()?.length === round + 1);
      await untilGets({ ...bearer("bob"), agent }, /^403 .*no user/, "bob/1");
      assert.equal(await get({ ...bearer("ada"), agent }), "200 ada");
    }
  });

  it("serves a renewed second certificate under its name, and accepts client certificates there", async () => {
    const renewed = await fromOtherCa();
    writePair("extra", renewed.pair);
    await untilGets({ ...ada, ca: renewed.ca, servername: "kv.example.com" }, /^200 ada/);
    const [, status = ""] = await gateway.says(/status (\S+)\n/, 60_000);
    assert.equal(await exportedExpiry(status, at("extra.crt")), expiryIn(at("extra.crt")));
    assert.ok((await exportedExpiry(status, "user-*.crt")) > 0);
    assert.equal(await exportedExpiry(status, "user-ada"), NaN, "a user is named");
    assert.equal(await get(ada), "200 ada");
  });

  it("follows a CA rotation, and closes a connection of the old CA after a last request", async () => {
    const next = await fromOtherCa();
    const old = { ...ada, ca: ca + next.ca, agent: new Agent({ keepAlive: true }) };
    assert.equal(await get(old), "200 ada");
    const ofOldCa = await send("/v1/watch?prefix=ada/", ada);
    const ofToken = await send("/v1/watch?prefix=ada/", bearer("ada"));
    let events = "";
    ofToken.on("data", (chunk) => (events += String(chunk)));
    try {
      writeFileSync(own.caFile, next.ca);
      writePair("tls", next.pair);
      await untilGets({ ...next.pair, ca: next.ca }, /^200 ada/);
      assert.equal(await get(old), "200 ada");
      assert.match(await get(old), /^401/);
      assert.match(await text(ofOldCa), /its CA was retired: reconnect/);
      await text(await send("/v1/kv/ada/2", { ...next.pair, ca: next.ca, method: "PUT" }));
      await until("the token's watch goes on", async () => events.includes("ada/2"));
    } finally {
      ofToken.destroy();
      writeFileSync(own.caFile, ca);
      writePair("tls", pairOf(own));
      await untilGets(ada, /^200/);
    }
  });

  it("does not fall back to plain text when its settings are incomplete", async () => {
    const { err } = await run(PROGRAMS.gateway, ["--pd", cluster.address(PD), "--users-dir", at()]);
    assert.match(err, /--tls.ca-file is required with --users-dir/);
  });
});
