/** People and jobs log in as themselves: a real gateway, stores and OIDC provider. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { callOnce, subjectId, type GatewayOptions, type Subject } from "@rhea/common";
import { listenOn, nodeRng } from "@rhea/common/env-node";
import { createCa } from "@rhea/operator";
import { APPLIER, KvMethods, PdMethods, policyCallsOf } from "@rhea/proto";
import { TUNNEL_PATH, gatewayNet, grpcNet } from "@rhea/rpc";
import { SignJWT, UnsecuredJWT, decodeJwt, type JWTPayload } from "jose";
import { WebSocket, createWebSocketStream } from "ws";
import { Driver } from "./clients/driver.js";
import { JavaHost } from "./clients/java-host.js";
import { PYTHON, go, hasClientTools } from "./harness/clients.js";
import { LoginGateway } from "./harness/login-gateway.js";
import { AUDIENCE, OidcIssuer, logInAt } from "./harness/oidc-issuer.js";
import { hasJavaTools } from "./harness/java.js";
import { inClone } from "./harness/page.js";
import { responseTo } from "./harness/probes.js";
import { PROGRAMS, areInstalled, launch, until } from "./harness/process.js";
import { CLUSTER_ID, PD, STORES, TlsCluster } from "./harness/tls-cluster.js";

const [READER, WRITER] = ["developers.billing", "deploy.billing"];
const fullName = (user: string): string => `${user}.0123abcd`;
const JOB = { sub: "repo:shop/billing", repository: "shop/billing", ref: "refs/heads/main" };
const DEV = { sub: "1", email: "dev@example.com", email_verified: true, groups: ["billing"] };
const ON_CALL = { name: "ops@example.com", groups: ["on-call"] };
const PIPELINE: Subject = { issuer: "ci", claims: { repository: JOB.repository, ref: JOB.ref } };
const SUBJECTS: Record<string, Subject[]> = {
  [fullName(READER)]: [
    { issuer: "company", group: "billing" },
    { issuer: "company", claims: { groups: "billing" } },
    { kind: "User", name: "dev@example.com" },
    // None of these may match anybody.
    { issuer: "ci" },
    { issuer: "ci", claims: {} },
    { issuer: "ci", claims: { environment: "" } },
  ],
  [fullName(WRITER)]: [PIPELINE, { kind: "Group", name: "on-call" }, { issuer: "company", user: "lead@example.com" }],
};

type Credentials = Omit<GatewayOptions, "url">;

describe("logins of people and jobs", function () {
  this.timeout(120_000);
  const [company, ci] = [new OidcIssuer(), new OidcIssuer()];
  let cluster: TlsCluster;
  let gateway: LoginGateway;
  let root: RheaClient;
  let files = 0;
  const saved = (token: string): { tokenFile: string } => ({ tokenFile: gateway.write(`token-${files++}`, token) });
  const job = async (claims: JWTPayload = {}, user = WRITER) => ({
    user,
    ...saved(await ci.sign({ ...JOB, ...claims })),
  });
  const dev = async (claims: JWTPayload = {}, user = READER) => ({
    user,
    ...saved(await company.sign({ ...DEV, ...claims })),
  });
  const through = (credentials: Credentials) => ({ url: gateway.url, caFile: gateway.caFile, ...credentials });
  const withClient = async <T>(credentials: Credentials, use: (kv: RheaClient) => Promise<T>): Promise<T> => {
    const kv = await connect({ gateway: through(credentials), timeoutMs: 30_000 });
    return use(kv).finally(() => kv.close());
  };
  const send = (method: string, path: string, { user, tokenFile, certFile, keyFile }: Credentials) => {
    const [ca, cert, key, token] = [gateway.caFile, certFile, keyFile, tokenFile].map((file) =>
      file === undefined ? undefined : readFileSync(file, "utf8"),
    );
    const headers = { ...(user && { "rhea-user": user }), ...(token && { authorization: `Bearer ${token}` }) };
    return responseTo(request(gateway.url + path, { method, ca, cert, key, headers, agent: false }));
  };
  const http = async (method: string, key: string, credentials: Credentials): Promise<string> => {
    const response = await send(method, `/v1/kv/${key}`, credentials);
    return `${response.statusCode ?? 0} ${await text(response)}`;
  };
  const setUsers = async (without?: Subject) => {
    const list = [READER, WRITER].map((user) => ({
      name: fullName(user),
      grants: [
        { prefix: "billing/", access: user === READER ? "read" : "write" },
        { prefix: ".rheadata/billing/", access: "read" },
      ],
      subjects: { ids: SUBJECTS[fullName(user)]?.filter((one) => one !== without).map(subjectId) },
    }));
    await root.admin.setClusterConfig({ users: { list } });
  };
  const authorOf = async (key: string) => (await root.history(key))[0]?.author;

  before(async () => {
    cluster = new TlsCluster();
    for (const store of STORES) cluster.flags[store] = ["--audit.enabled"];
    [root] = await Promise.all([cluster.open(), company.start(), ci.start()]);
    await setUsers();
    await policyCallsOf(root).set({ prefix: "billing/", name: "kept", history: { versions: 9, maxAgeMs: 3_600_000 } });
    await root.put("billing/a", "1");
    await cluster.untilKnown(fullName(WRITER));
    gateway = new LoginGateway(cluster);
    gateway.write("subjects.json", SUBJECTS);
    gateway.write("issuers.json", [
      { name: "broken", url: "http://issuer.invalid", audience: AUDIENCE },
      { name: "company", url: company.url, audience: AUDIENCE, usernameClaim: "email", groupsClaim: "groups" },
      { name: "ci", url: ci.url, audience: AUDIENCE },
    ]);
    await gateway.start([READER, WRITER].map(fullName), ["--heartbeat-ms=100", "--audit.enabled"]);
  });
  after(async () => {
    company.close();
    ci.close();
    await cluster.close();
  });

  const past = (seconds: number): number => Math.floor(Date.now() / 1_000) - seconds;
  const forged = (): JWTPayload => ({ ...JOB, iss: ci.url, aud: AUDIENCE, exp: past(-600) });
  const otherCa = () => createCa({ name: "logins", nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng });
  const TABLE: readonly (readonly [who: string, may: "write" | "read" | RegExp, () => Promise<Credentials>])[] = [
    ["a job with the subject's claims", "write", () => job()],
    [
      "a job whose token names the user",
      "write",
      async () => saved(await ci.sign({ ...JOB, "rheakv.io/user": WRITER })),
    ],
    [
      "a job that names no user",
      /must name its user.*may act as deploy.billing/,
      async () => saved(await ci.sign(JOB)),
    ],
    ["a job of another branch", /ci: repo:shop\/billing matches no subject/, () => job({ ref: "refs/heads/x" })],
    ["a job without one of the claims", /matches no subject/, () => job({ ref: undefined })],
    ["a job, by a subject with no or empty claims", /matches no subject/, () => job({ environment: "" }, READER)],
    ["a job, as a user that does not exist", /matches no subject of nobody/, () => job({}, "nobody")],
    ["a job with an expired token", /has expired/, () => job({ exp: past(1) })],
    ["a job with a token that never expires", /missing required \W+exp/, () => job({ exp: undefined as never })],
    ["a job with a token that is not valid yet", /nbf/, () => job({ nbf: past(-300) })],
    ["a job with a token for another audience", /another audience/, () => job({ aud: "vault" })],
    ["a job of an unknown issuer", /does not trust the token's issuer/, () => job({ iss: "https://other.invalid" })],
    ["a job with another issuer's key", /not signed by a key of the issuer company/, () => job({ iss: company.url })],
    ["a job with an overlong name", /1 to 256 bytes/, () => job({ sub: "x".repeat(257) })],
    ["an unsigned token", /not signed/, async () => ({ user: WRITER, ...saved(new UnsecuredJWT(forged()).encode()) })],
    [
      "a token that is signed with a shared secret",
      /not allowed/,
      async () => saved(await new SignJWT(forged()).setProtectedHeader({ alg: "HS256" }).sign(Buffer.alloc(32))),
    ],
    ["a member of an issuer's group", "read", () => dev()],
    ["that member, as the writer", /matches no subject of deploy.billing; it may act as dev/, () => dev({}, WRITER)],
    ["a member with a token from 16 minutes ago", /too old for its groups/, () => dev({ iat: past(960) })],
    ["an issuer's user", "write", () => dev({ email: "lead@example.com" }, WRITER)],
    [
      "an unverified address",
      /email_verified/,
      () => dev({ email: "lead@example.com", email_verified: false }, WRITER),
    ],
    ["an address without the flag", /email_verified/, () => dev({ email_verified: undefined })],
    ["an issuer's namesake of a Kubernetes user", /matches no subject/, () => dev({ groups: [] })],
    ["a person with a job's claims", /matches no subject/, () => dev(JOB, WRITER)],
    ["a Kubernetes user", "read", () => gateway.person({ name: "dev@example.com", groups: [] }, READER)],
    ["a member of a Kubernetes group", "write", () => gateway.person(ON_CALL, WRITER)],
    [
      "a Kubernetes namesake of an issuer's group",
      /no subject/,
      () => gateway.person({ name: "x", groups: ["billing"] }, READER),
    ],
    [
      "a person with another CA's certificate",
      /login CA/,
      async () => gateway.person(ON_CALL, WRITER, { ca: await otherCa() }),
    ],
    ["a person with an expired certificate", /has expired/, () => gateway.person(ON_CALL, WRITER, { validMs: -1_000 })],
    [
      "a certificate that names another user",
      /names another user/,
      async () => ({ ...(await gateway.person(ON_CALL, WRITER)), user: READER }),
    ],
    ["an application with its Secret", "write", () => cluster.certificate("client", fullName(WRITER))],
    ["an administrator", /only this cluster's users/, () => cluster.certificate("admin", "root")],
    ["a caller without credentials", /no credentials/, async () => ({ user: WRITER })],
  ];
  for (const [who, may, credentialsOf] of TABLE)
    it(`${typeof may === "string" ? `lets ${who} ${may}` : `refuses ${who}`}, over HTTP and natively`, async () => {
      const credentials = await credentialsOf();
      if (typeof may !== "string") {
        const answer = await http("GET", "billing/a", credentials);
        assert.match(answer, /^40[13] /);
        assert.match(answer, may);
        await assert.rejects(connect({ gateway: through(credentials) }), { code: "PERMISSION_DENIED", message: may });
        return;
      }
      assert.equal(await http("GET", "billing/a", credentials), "200 1");
      assert.match(await http("PUT", "billing/b", credentials), may === "write" ? /^20/ : /^403 /);
      await withClient(credentials, async (kv) => {
        assert.equal(String(await kv.get("billing/a")), "1");
        await assert.rejects(kv.get("shop/a"), { code: "PERMISSION_DENIED", message: /may read under "billing\/"$/ });
        if (may === "write") await kv.put("billing/b", "2");
        else await assert.rejects(kv.put("billing/b", "2"), { message: /may write no keys/ });
      });
    });

  it("names the person or job in history and in the audit logs, as plain text", async () => {
    const as = `(as ${fullName(WRITER)})`;
    await http("PUT", "billing/c", await job());
    assert.equal(await authorOf("billing/c"), `ci: repo:shop/billing ${as}`);
    const record = /"author":"ci: repo:shop\/billing".*billing\/c/;
    await gateway.process?.says(record);
    await until("a store's record", async () =>
      STORES.some((one) => record.test(cluster.processes.get(one)?.said() ?? "")),
    );
    for (const [name, shown] of [
      ["ops@example.com", "ops@example.com"],
      ["ci: repo:shop/billing", "ci:%20repo:shop/billing"],
      ["a, (b)\n\u001bé", "a,%20%28b%29%0A%1B%C3%A9"],
      ["RheaData", "kubernetes: RheaData"],
    ] as const) {
      await withClient(await gateway.person({ ...ON_CALL, name }, WRITER), (kv) => kv.put("billing/c", name));
      assert.equal(await authorOf("billing/c"), `${shown} ${as}`);
    }
  });

  it("lets an application with the user's Secret write under no other name", async () => {
    const tls = await cluster.certificate("client", fullName(WRITER));
    const kv = await connect({ pd: [cluster.address(PD)] }, { net: grpcNet({ tls, author: ON_CALL.name }) });
    try {
      await kv.put("billing/d", "direct");
      assert.equal(await authorOf("billing/d"), fullName(WRITER));
      const commit = kv
        .atomic()
        .put("billing/d", "applied")
        .commit({ [APPLIER]: `${ON_CALL.name} (as deploy)` } as object);
      await assert.rejects(commit, /applier begins with/);
    } finally {
      await kv.close();
    }
    await withClient(tls, (relayed) => relayed.put("billing/d", "relayed"));
    assert.equal(await authorOf("billing/d"), fullName(WRITER));
  });

  it("admits a person's certificate to no store and to no PD, even from the cluster's own CA", async () => {
    const net = grpcNet({ tls: await cluster.certificate("person", fullName(WRITER)) });
    const denied = { code: "PERMISSION_DENIED" };
    await assert.rejects(callOnce(net, cluster.address(PD), PdMethods.ClusterInfo, {}, 10_000), denied);
    await assert.rejects(callOnce(net, cluster.address("store-0"), KvMethods.Routes, {}, 10_000), denied);
  });

  it("relays only users' calls, and only to the cluster's own servers", async () => {
    const net = gatewayNet(through(await job()));
    const header = { clusterId: CLUSTER_ID };
    await assert.rejects(
      callOnce(net, cluster.address(PD), PdMethods.GetMembers, { header }, 10_000),
      /administrators/,
    );
    await assert.rejects(callOnce(net, new URL(ci.url).host, KvMethods.Routes, {}, 10_000), /knows no such server/);
  });

  it("carries large values through the tunnel, which gives nothing by itself", async () => {
    const tunnel = async () => {
      const ws = new WebSocket(gateway.url + TUNNEL_PATH, { ca: readFileSync(gateway.caFile) });
      await once(ws, "open");
      return createWebSocketStream(ws);
    };
    const value = Buffer.alloc(5 << 20, "v");
    await withClient({ ...(await gateway.person(ON_CALL, WRITER)), tunnel }, async (kv) => {
      await kv.put("billing/large", value);
      assert.ok((await kv.get("billing/large"))?.equals(value));
    });
    await assert.rejects(connect({ gateway: through({ tunnel }) }), /no credentials/);
  });

  /** Opens a watch over HTTP and a native one, and resolves when `end` has ended both for the reason. */
  async function assertWatchesEnd(credentials: Credentials, end: () => Promise<unknown>, why: RegExp): Promise<void> {
    const events = text(await send("GET", "/v1/watch?prefix=billing/w/", credentials));
    await withClient(credentials, async (kv) => {
      const watch = await kv.watch({ prefix: "billing/w/" });
      await Promise.all([assert.rejects(Array.fromAsync(watch), { code: "PERMISSION_DENIED", message: why }), end()]);
    });
    assert.match(await events, why);
  }

  it("ends the watches of a subject that PD no longer lists, before the gateway's files change", async () => {
    const credentials = await job();
    await assertWatchesEnd(credentials, () => setUsers(PIPELINE), /matches no subject/).finally(setUsers);
    await until("the subject is back", async () => (await http("GET", "billing/a", credentials)) === "200 1");
  });

  it("ends the watches of a token that expires, and keeps one whose token file is renewed", async () => {
    const [expiring, renewed] = [await job({ exp: past(-4) }), await job({ exp: past(-4) })];
    await withClient(renewed, async (kv) => {
      const watch = await kv.watch({ prefix: "billing/w/" });
      await assertWatchesEnd(expiring, async () => writeFileSync(renewed.tokenFile, await ci.sign(JOB)), /has expired/);
      await root.put("billing/w/1", "after");
      const next = await watch[Symbol.asyncIterator]().next();
      assert.equal(next.done === true ? "the watch has ended" : String(next.value.key), "billing/w/1");
    });
  });

  it("follows an issuer's new key, and lets its outage stop only tokens of unknown keys", async () => {
    const old = await job();
    assert.equal(await http("GET", "billing/a", old), "200 1");
    await ci.rotate();
    ci.isHanging = true;
    const [fresh, person] = [await job(), await dev()];
    try {
      const waiting = http("GET", "billing/a", fresh);
      for (const other of [old, person]) assert.equal(await http("GET", "billing/a", other), "200 1");
      assert.match(await waiting, /^503 .*keys of the issuer ci: no answer/);
    } finally {
      ci.isHanging = false;
    }
    assert.equal(await http("GET", "billing/a", fresh), "200 1");
    assert.match(await http("GET", "billing/a", old), /^401 .*not signed by a key/);
  });

  it("runs the jobs of the guide, which diff and write with no stored secret (needs curl and jq)", async function () {
    if (!areInstalled("curl", "jq")) this.skip();
    const token = await ci.sign(JOB);
    const runner = createServer(({ url, headers }, response) => {
      const isAsked = headers.authorization === "Bearer job" && url === "/?job=1&audience=rhea";
      response.end(JSON.stringify(isAsked ? { value: token } : {}));
    });
    const tokenUrl = `http://${await listenOn(runner.unref(), "127.0.0.1:0", "the runner")}/?job=1`;
    const spec = { clusterName: "demo", prefix: "billing/", data: { flag: "2" } };
    gateway.write("config.yaml", {
      apiVersion: "rheakv.io/v1alpha1",
      kind: "RheaData",
      metadata: { name: "flags" },
      spec,
    });
    const env = {
      PATH: process.env["PATH"],
      TMPDIR: gateway.at(),
      GITHUB_SHA: "1",
      CI_COMMIT_SHA: "1",
      ID_TOKEN: token,
      ACTIONS_ID_TOKEN_REQUEST_URL: tokenUrl,
      ACTIONS_ID_TOKEN_REQUEST_TOKEN: "job",
      RHEA_ENDPOINTS: gateway.url,
      RHEA_USER: WRITER,
      RHEA_CA_FILE: gateway.caFile,
    };
    const page = readFileSync(inClone("docs/guides/ci.md"), "utf8");
    const scripts = [...page.matchAll(/(?:run: \||script:)\n([^`]+)```/g)].map(([, lines = ""]) => lines);
    assert.equal(scripts.length, 2);
    for (const lines of scripts) {
      const script = `rheactl() { "${process.execPath}" "${PROGRAMS.rheactl}" "$@"; }\n${lines.replace(/^ +- /gm, "")}`;
      await root.delete("billing/release");
      const { stdout } = await promisify(execFile)("bash", ["-ec", script], { env, cwd: gateway.at() });
      assert.match(stdout, /\+ billing\/flag: 2/);
      assert.equal(await authorOf("billing/release"), `ci: repo:shop/billing (as ${fullName(WRITER)})`);
    }
    runner.close();
  });

  it("lets the Go, Java and Python clients log in with a token file (needs Go and .ci/install python-client java)", async function () {
    if (!hasClientTools() || !hasJavaTools()) this.skip();
    const { user, tokenFile } = await job();
    const env = { PYTHONPATH: inClone("clients/python/src"), RHEA_TOKEN_FILE: tokenFile, RHEA_USER: user };
    await go(["build", "-o", cluster.dataDir("driver"), "."], inClone("e2e/clients/driver"));
    const commands = [[cluster.dataDir("driver")], [PYTHON, inClone("e2e/clients/driver/main.py"), "blocking"]];
    const args = [gateway.at(), gateway.url];
    using java = await JavaHost.start();
    for (const command of [...commands, undefined]) {
      const client = command ? new Driver([...command, ...args], env) : java.driver(args, env);
      const key = `billing/${command?.length ?? "java"}`;
      await client.call("put", { key, value: "1" }).finally(() => client.signal("SIGKILL"));
      assert.match((await authorOf(key)) ?? "", /^ci: repo:shop\/billing /);
    }
  });

  it("logs a person in with rheactl, and renews the token through a rotation of the keys", async () => {
    const env = { XDG_CONFIG_HOME: cluster.dataDir("config") };
    const at = (file: string): string => join(env.XDG_CONFIG_HOME, "rhea", file);
    const rheactl = (...args: string[]) => launch(PROGRAMS.rheactl, args, undefined, { env, cwd: gateway.at() });
    const get = () => rheactl("--gateway-url", gateway.url, "get", "billing/a").ended;
    const login = async (user: string, ...more: string[]) => {
      const args = ["login", gateway.url, "--issuer", "company", "--user", user, "--ca-file", gateway.caFile, ...more];
      const running = rheactl(...args);
      const [, page = ""] = await running.says(/to log in.*: (http\S+)\n/, 60_000);
      await logInAt(page, "dev");
      return running.ended;
    };
    assert.match((await login(WRITER)).err, /company: dev@example.com matches no subject/);
    assert.ok(!existsSync(at("token")));
    assert.equal((await login(READER)).out, `logged in to ${gateway.url} as ${READER}\n`);
    assert.equal((await get()).out, "1\n");
    assert.equal(statSync(at("login.json")).mode & 0o077, 0);

    const first = readFileSync(at("token"), "utf8");
    await company.rotate();
    writeFileSync(at("login.json"), readFileSync(at("login.json"), "utf8").replace(/AtMs": \d+/g, 'AtMs": 0'));
    for (const { out, err } of await Promise.all([get(), get()])) assert.equal(out + err, "1\n");
    assert.notEqual(readFileSync(at("token"), "utf8"), first);

    await rheactl("logout").ended;
    assert.ok(!existsSync(at("token")));
    assert.equal((await login(READER, "--device")).code, 0);
    assert.equal(decodeJwt(readFileSync(at("token"), "utf8")).sub, "dev");
  });
});
