import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createSecureServer, type ServerHttp2Stream } from "node:http2";
import { isIP } from "node:net";
import type { TLSSocket } from "node:tls";
import { folderPerTest, listenOnLoopback } from "@rhea/testkit";
import type { CommandContext } from "../commands/context.js";
import { EtcdClient } from "./etcd-client.js";

const hasOpenssl = spawnSync("openssl", ["version"]).status === 0;

(hasOpenssl ? describe : describe.skip)("an import over TLS from an IP address (needs openssl)", () => {
  const path = folderPerTest();

  /** Resolves to the name that the client has indicated. */
  async function logIn(altNames: string): Promise<string> {
    const args = `req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=a -keyout key -out crt -addext subjectAltName=${altNames}`;
    execFileSync("openssl", args.split(" "), { cwd: path(), stdio: "ignore" });
    let indicated = "";
    const server = createSecureServer({ cert: readFileSync(path("crt")), key: readFileSync(path("key")) });
    server.on(
      "secureConnection",
      ({ servername }: TLSSocket & { servername?: unknown }) => (indicated = String(servername)),
    );
    server.on("stream", (stream: ServerHttp2Stream) =>
      stream
        .resume()
        .respond({ "grpc-status": 9, "grpc-message": "authentication is not enabled" }, { endStream: true }),
    );
    const context = { cli: { cwd: path(), env: {}, sleep: () => Promise.resolve() }, timeoutMs: 10_000 };
    const from = `https://127.0.0.1:${await listenOnLoopback(server)}`;
    const client = new EtcdClient(context as unknown as CommandContext, { from, fromCacert: "crt" });
    try {
      await client.logIn();
      return indicated;
    } finally {
      client.close();
      server.close();
    }
  }

  it("does not indicate the address as the server's name", async () => {
    assert.equal(isIP(await logIn("IP:127.0.0.1")), 0);
  });

  it("needs a certificate for that address", async () => {
    await assert.rejects(logIn("IP:127.0.0.2,DNS:etcd.invalid"), /127\.0\.0\.1 is not in the cert's list/);
  });
});
