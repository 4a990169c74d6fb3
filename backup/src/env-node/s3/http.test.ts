import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer, globalAgent } from "node:https";
import { folderPerTest, listenOnLoopback } from "@rhea/testkit";
import { openObjectStore } from "../open-object-store.js";

describe("an upload over TLS (needs openssl) @slow", () => {
  const at = folderPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };

  it("may take longer than the idle timeout while the server keeps reading", async function () {
    this.timeout(60_000);
    const args = "req -x509 -newkey ed25519 -nodes -subj /CN=s3 -keyout key -out cert -addext".split(" ");
    if (spawnSync("openssl", [...args, "subjectAltName=IP:127.0.0.1"], { cwd: at() }).error) this.skip();
    const tls = { key: readFileSync(at("key")), cert: readFileSync(at("cert")) };
    const body = Buffer.alloc(64 << 20);
    let received = 0;
    // Socket timeouts cannot be faked. The first 48 MiB take 4.8 s, and the rest, which may wait in the kernel's
    // buffers, is read at once.
    const server = createServer(tls, (request, response) => {
      request.on("end", () => response.writeHead(200, { etag: '"1"' }).end());
      request.on("data", ({ length }: Buffer) => {
        received += length;
        if (received > 48 << 20 || received % (1 << 20) >= length) return;
        request.pause();
        setTimeout(() => request.resume(), 100);
      });
    });
    globalAgent.options.ca = tls.cert;
    try {
      const s3Endpoint = `https://127.0.0.1:${await listenOnLoopback(server)}`;
      await openObjectStore("s3://b", { s3Endpoint, env, idleTimeoutMs: 2000 }).put("a", body);
      assert.equal(received, body.length);
    } finally {
      delete globalAgent.options.ca;
      server.close().closeAllConnections();
    }
  });
});
