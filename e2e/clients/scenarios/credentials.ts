import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { TLSSocket } from "node:tls";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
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

export const CREDENTIAL_SCENARIOS: Scenarios = {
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

  async "refuses to start with an address or credentials that cannot work"({ connect, proxy, folder, key }) {
    for (const [urls, directory, message] of [
      [["127.0.0.1:7480"], "", /is not a URL/],
      [[], "", /give the URL of a gateway/],
      [[proxy.url], folder, /credentials are not sent/],
      [[proxy.url.replace("http", "https")], folder, /has no ca\.crt/],
    ] as const)
      await assert.rejects(connect(urls, directory).call("get", { key }), { message });
  },
};
