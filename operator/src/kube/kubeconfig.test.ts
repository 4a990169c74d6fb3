/** Each kubeconfig must give the same identity and route to requests, port-forwards and the real kubectl. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { duplexPair } from "node:stream";
import { promisify } from "node:util";
import { folderPerTest } from "@rhea/testkit";
import { stringify } from "yaml";
import { loadKubeConfig, type KubeEndpoint } from "./endpoint.js";
import { exchange } from "./http.js";
import { createPortForward } from "./port-forward.js";
import { startLoopbackServers } from "./testing/loopback-servers.js";

interface Setup {
  readonly user?: object;
  readonly cluster?: object;
  readonly env?: Readonly<Record<string, string>>;
  readonly edit?: (yaml: string) => string;
  /** What the server sees. Default `Bearer tok`. */
  readonly caller?: string;
  /** What the proxy sees. */
  readonly proxied?: string;
}

const apiVersion = "client.authentication.k8s.io/v1beta1";
const run = promisify(execFile);

describe("kubeconfigs", () => {
  const at = folderPerTest();
  const savedEnv = process.env;
  let servers: Awaited<ReturnType<typeof startLoopbackServers>>;
  let opened: KubeEndpoint | undefined;
  beforeEach(async () => {
    servers = await startLoopbackServers();
  });
  afterEach(() => {
    process.env = savedEnv;
    opened?.close();
    return servers.close();
  });
  const file = (name: string, text: string) => (writeFileSync(at(name), text, { mode: 0o700 }), name);
  const plugin = (script: string, more = {}, status: object = { token: "tok" }) => {
    file(
      "login",
      `#!/bin/sh -e\n${script}\nprintf %s '${JSON.stringify({ apiVersion, kind: "ExecCredential", status })}'`,
    );
    return { exec: { apiVersion, command: "./login", ...more } };
  };
  function write({ user = { token: "tok" }, cluster, env, edit = (yaml) => yaml }: Setup): void {
    const usual = {
      server: `https://127.0.0.1:${servers.port}`,
      "certificate-authority": file("ca", servers.ca.certPem),
    };
    file(
      "config",
      edit(
        stringify({
          "current-context": "c",
          clusters: [{ name: "c", cluster: { ...usual, ...cluster } }],
          users: [{ name: "u", user }],
          contexts: [{ name: "c", context: { cluster: "c", user: "u" } }],
        }),
      ),
    );
    process.env = { PATH: savedEnv["PATH"], HOME: at(), KUBECONFIG: at("config"), ...env };
  }
  const open = (setup: Setup) => (write(setup), (opened = loadKubeConfig()));
  async function get(endpoint: KubeEndpoint): Promise<void> {
    const request = { method: "GET", server: endpoint.server, path: "/version", headers: {} };
    await once((await exchange(await endpoint.connect(), request, new AbortController().signal)).resume(), "end");
  }
  async function forward(endpoint: KubeEndpoint): Promise<void> {
    const [near, far] = duplexPair();
    const tunnel = await createPortForward(endpoint)("ns", "pod", 80, far);
    assert.equal(String(await once(near, "data")), "hi");
    await tunnel.close();
  }
  function assertSeen({ caller = "Bearer tok", proxied }: Setup): void {
    assert.deepEqual([[...new Set(servers.callers.splice(0))], servers.proxied.splice(0)[0]], [[caller], proxied]);
  }

  const jwt = `e30.${Buffer.from('{"exp":99999999999}').toString("base64url")}.e30`;
  const cases: Record<string, () => Setup> = {
    "missing and empty files": () => ({
      env: { KUBECONFIG: `${at("absent")}::${at(file("empty", ""))}:${at("config")}` },
    }),
    "incomplete unused entries": () => ({
      edit: (yaml) => `${yaml.replace("clusters:", "clusters:\n  - name: x")}  - {name: x, context: {cluster: ""}}`,
    }),
    "a user from an earlier file": () => ({
      env: { KUBECONFIG: `${at(file("first", "users: [{name: u, user: {token: a}}]"))}:${at("config")}` },
      caller: "Bearer a",
    }),
    "a repeated key": () => ({ edit: (yaml) => `current-context: old\n${yaml}` }),
    "a YAML 1.1 boolean": () => ({ cluster: { "certificate-authority": "", "insecure-skip-tls-verify": "yes" } }),
    "a pinned server certificate": () => ({
      cluster: { "certificate-authority": null, "certificate-authority-data": btoa(servers.leaf.certPem) },
    }),
    "a client certificate": () => ({
      user: { "client-certificate": file("crt", servers.leaf.certPem), "client-key-data": btoa(servers.leaf.keyPem) },
      caller: "ada",
    }),
    "a password": () => ({ user: { username: "a", password: "b" }, caller: "Basic YTpi" }),
    "an OIDC provider": () => ({
      user: {
        "auth-provider": {
          name: "oidc",
          config: { "id-token": jwt, "client-id": "a", "idp-issuer-url": `https://127.0.0.1:${servers.port}` },
        },
      },
      caller: `Bearer ${jwt}`,
    }),
    impersonation: () => ({
      user: { token: "t", as: "bo", "as-uid": "7", "as-groups": ["a", "b"], "as-user-extra": { "x/y": ["z"] } },
      caller: "Bearer t z a, b 7 bo",
    }),
    "a relative plugin with arguments": () => ({
      user: plugin('[ "$1$A" = "a bc" ]', { args: ["a b"], env: [{ name: "A", value: "c" }] }),
    }),
    provideClusterInfo: () => ({
      cluster: { extensions: [{ name: "client.authentication.k8s.io/exec", extension: { a: 1 } }] },
      user: plugin(`echo "$KUBERNETES_EXEC_INFO" | grep -q 'server.*authority-data.*"config":{"a":1}'`, {
        provideClusterInfo: true,
      }),
    }),
    "a plugin's certificate": () => ({
      user: plugin("", {}, { clientCertificateData: servers.leaf.certPem, clientKeyData: servers.leaf.keyPem }),
      caller: "ada",
    }),
    "a token beside a plugin": () => ({ user: { ...plugin("exit 1"), token: "tok" } }),
    HTTPS_PROXY: () => ({
      cluster: { server: "https://api.test" },
      env: { HTTPS_PROXY: `a:b@127.0.0.1:${servers.proxyPort}` },
      proxied: "api.test:443 Basic YTpi",
    }),
    "proxy-url to an IPv6 address": () => ({
      cluster: { server: `https://[::1]:${servers.port}`, "proxy-url": `http://127.0.0.1:${servers.proxyPort}` },
      proxied: `[::1]:${servers.port}`,
    }),
    "SOCKS and tls-server-name": () => ({
      cluster: {
        server: `https://localhost:${servers.port}`,
        "tls-server-name": "api.test",
        "proxy-url": `socks5://127.0.0.1:${servers.socksPort}`,
      },
      proxied: "localhost",
    }),
  };
  for (const [name, make] of Object.entries(cases)) {
    it(`work with ${name}`, async () => {
      const setup = make();
      const endpoint = open(setup);
      await forward(endpoint);
      assertSeen(setup);
      await get(endpoint);
      assertSeen(setup);
    });
    it(`work alike in kubectl with ${name} (needs kubectl) @slow`, async function () {
      const setup = make();
      write(setup);
      if (spawnSync("sh", ["-c", "command -v kubectl"]).status !== 0) this.skip();
      await run("kubectl", ["get", "--raw", "/version"]);
      assertSeen(setup);
    });
  }

  it("verify the server behind a proxy @slow", async () => {
    for (const proxy of [`http://127.0.0.1:${servers.proxyPort}`, `socks5://127.0.0.1:${servers.socksPort}`]) {
      await assert.rejects(get(open({ cluster: { "proxy-url": proxy, "tls-server-name": "other.test" } })), /altnames/);
      await assert.rejects(forward(open({ cluster: { "proxy-url": proxy, "certificate-authority": "" } })), /verify/);
    }
    assert.deepEqual(servers.callers, []);
  });

  it("give a rotated token to the next port-forward", async () => {
    const endpoint = open({ user: { tokenFile: file("token", "first\n") } });
    await forward(endpoint);
    file("token", "second\n");
    await forward(endpoint);
    assert.deepEqual(servers.callers, ["Bearer first", "Bearer second"]);
  });

  it("run a plugin once for concurrent calls, and again after expiry", async () => {
    const endpoint = open({
      user: plugin('printf x >>"$HOME/runs"', {}, { token: "t", expirationTimestamp: "2000-01-01T00:00:00Z" }),
    });
    await Promise.all([endpoint.connect(), endpoint.connect()]);
    await endpoint.connect();
    assert.equal(readFileSync(at("runs"), "utf8"), "xx");
  });

  it("explain a plugin's failure", async () => {
    await assert.rejects(open({ user: plugin("exit 3") }).connect(), /login failed with exit code 3/);
    await assert.rejects(open({ user: plugin("", {}, {}) }).connect(), /printed no ExecCredential/);
    await assert.rejects(
      open({ user: plugin("", { command: "./none", installHint: "get it" }) }).connect(),
      /ENOENT\nget it/,
    );
    await assert.rejects(
      open({ user: plugin("", { args: "a" }) }).connect(),
      /users\[0\]\.user\.exec\.args must be a list/,
    );
  });

  it("never send another server's credentials after a reload", async () => {
    const endpoint = open({});
    write({ cluster: { server: "https://other.test" }, user: { token: "other" } });
    assert.equal((await endpoint.connect(true)).headers["authorization"], "Bearer tok");
  });

  it("show a plugin's prompt @slow", async () => {
    write({ user: plugin("echo enter code ABCD >&2") });
    const script = "import(process.argv[1]).then((module) => module.loadKubeConfig().connect())";
    const { stderr } = await run(process.execPath, [
      "--conditions=rhea-source",
      "--import=tsx",
      "-e",
      script,
      new URL("endpoint.ts", import.meta.url).href,
    ]);
    assert.match(stderr, /enter code ABCD/);
  });
});
