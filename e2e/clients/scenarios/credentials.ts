import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { TLSSocket } from "node:tls";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
import { output } from "../../harness/clients.js";
import { FaultyProxy } from "../faulty-proxy.js";
import type { Scenarios } from "../scenario.js";

/** A new CA, and a certificate from it for either side. */
async function certificates(name: string) {
  const validity = { nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng };
  const ca = await createCa({ name: `${name}-ca`, ...validity });
  const names = { commonName: name, dnsNames: [], ipAddresses: ["127.0.0.1"], uri: `rhea://1/client/${name}` };
  const { certPem, keyPem } = await issue({ ca, usages: "both", ...names, ...validity });
  return { ca: ca.certPem, cert: certPem, key: keyPem };
}

/** Makes a company's CAs, and a server's certificate below each. Returns the chains of those servers by their CA. */
async function company(folder: string) {
  const read = (name: string) => readFileSync(join(folder, name), "utf8");
  const make = (name: string, parent?: string, ...extensions: string[]) => {
    const request = `req -x509 -nodes -days 1 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=${name}`;
    const signer = parent === undefined ? "" : ` -CA ${parent}.crt -CAkey ${parent}.key`;
    const words = `openssl ${request} -keyout ${name}.key -out ${name}.crt${signer}`.split(" ");
    return output([...words, ...extensions.flatMap((each) => ["-addext", each])], folder);
  };
  const parents = { root: undefined, cluster: "root", sibling: "root", below: "cluster" };
  const servers = new Map<string, { cert: string; key: string }>();
  for (const [ca, parent] of Object.entries(parents)) {
    await make(ca, parent);
    await make("server", ca, "basicConstraints=CA:FALSE", "subjectAltName=IP:127.0.0.1");
    const chain = ["server", ca, ...(ca === "below" ? ["cluster"] : [])];
    servers.set(ca, { cert: chain.map((name) => read(`${name}.crt`)).join(""), key: read("server.key") });
  }
  await make("server", "cluster", "basicConstraints=CA:FALSE", "subjectAltName=DNS:other.example");
  servers.set("another host's", { cert: read("server.crt") + read("cluster.crt"), key: read("server.key") });
  return { servers, root: read("root.crt"), cluster: read("cluster.crt") };
}

export const CREDENTIAL_SCENARIOS: Scenarios = {
  async "trusts each CA only as far as its file says, and for its host"({ connect, gatewayUrl, folder, key }) {
    mkdirSync(folder);
    const { servers, root, cluster } = await company(folder);
    const server = createServer();
    const proxy = await new FaultyProxy(() => gatewayUrl, server).listen("https");
    const files = [
      [`# rhea: issuer\n${cluster}${root}`, "cluster"],
      [`${root}# rhea: issuer\r\n${cluster}`, "cluster"],
      [`# rhea: issuer\n${root}`, "root"],
      [cluster + root, "cluster below"],
      [cluster, "cluster below"],
      [root, "root cluster sibling below"],
    ] as const;
    writeFileSync(join(folder, "ca.crt"), root);
    const client = connect([proxy.url], folder);
    try {
      for (const [at, [file, wanted]] of files.entries()) {
        writeFileSync(join(folder, "ca.crt"), file + "\n".repeat(at));
        const accepted: string[] = [];
        for (const [ca, pair] of servers) {
          server.setSecureContext(pair);
          proxy.disconnect();
          await client.call("get", { key }).then(
            () => accepted.push(ca),
            (error: unknown) => assert.match(String(error), /certificate/),
          );
        }
        assert.equal(accepted.join(" "), wanted, `file ${at}`);
      }
    } finally {
      proxy.close();
    }
  },

  async "reads its token, CA and certificate again as they rotate"({ connect, gatewayUrl, folder, key }) {
    const [first, second] = [await certificates("first"), await certificates("second")];
    const server = createServer({ ...first, requestCert: true });
    const proxy = await new FaultyProxy(() => gatewayUrl, server).listen("https");
    let login = "";
    proxy.fault = ({ headers, socket }) => {
      assert.ok(socket instanceof TLSSocket);
      login = `${headers.authorization} ${String(socket.getPeerCertificate().subject.CN)}`;
      delete headers.authorization;
      return undefined;
    };
    const write = (files: Record<string, string>) => {
      for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    };
    try {
      mkdirSync(folder);
      write({ "ca.crt": first.ca, "tls.crt": first.cert, "tls.key": first.key, token: "one\n" });
      const client = connect([proxy.url], folder);
      const loginOfGet = () => client.call("get", { key }).then(() => login);
      assert.equal(await loginOfGet(), "Bearer one first");
      write({ token: "two" });
      assert.equal(await loginOfGet(), "Bearer two first");
      server.setSecureContext(second);
      proxy.disconnect();
      await assert.rejects(loginOfGet(), { kind: "other", message: /certificate/ });
      write({ "ca.crt": second.ca, "tls.crt": second.cert, "tls.key": second.key });
      assert.equal(await loginOfGet(), "Bearer two second");
    } finally {
      proxy.close();
    }
  },

  async "takes its gateway from RHEA_ENDPOINTS, and names a variable that is wrong"({ connect, proxy, key }) {
    const get = (variables: NodeJS.ProcessEnv) => connect([], "", variables).call("get", { key });
    assert.equal(await get({ RHEA_ENDPOINTS: `127.0.0.1:1, ${proxy.url}` }), null);
    await assert.rejects(get({ RHEA_ENDPOINTS: "127.0.0.1:1" }), {
      message: /RHEA_ENDPOINTS has only addresses of PD/,
    });
    await assert.rejects(get({ RHEA_ENDPOINTS: "ada:hunter2@127.0.0.1:1" }), {
      message: /^(?![^]*hunter2)[^]*user name or password/,
    });
    await assert.rejects(get({ RHEA_ENDPOINTS: proxy.url, RHEA_USER: " " }), { message: /RHEA_USER is empty/ });
  },

  async "refuses to start with an address or credentials that cannot work"({ connect, proxy, folder, key }) {
    mkdirSync(folder);
    writeFileSync(join(folder, "token"), "secret");
    for (const [urls, directory, message] of [
      [["127.0.0.1:7480"], "", /is not a URL/],
      [["http://ada:hunter2@127.0.0.1:7480"], "", /^(?![^]*hunter2)[^]*user name or password/],
      [[], "", /give the URL of a gateway/],
      [[proxy.url], folder, /credentials are not sent/],
      [[proxy.url.replace("http", "https")], join(folder, "none"), /has no ca\.crt/],
    ] as const)
      await assert.rejects(connect(urls, directory).call("get", { key }), { message });
  },
};
