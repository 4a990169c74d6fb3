import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { connect, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { promisify } from "node:util";
import { folderPerTest, closersPerTest, listenOnLoopback } from "@rhea/testkit";
import { openObjectStore } from "../open-object-store.js";
import type { S3Options } from "./s3-store.js";
import { reply } from "./testing/servers.js";

describe("S3 through a proxy", () => {
  const at = folderPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  const closers = closersPerTest();
  const listen = (server: Server) => listenOnLoopback(server, closers);
  /** The proxy must answer by itself. It also stands for the endpoint. */
  const getThrough = async (proxy: Server, scheme: string, options?: S3Options) => {
    const address = `127.0.0.1:${await listen(proxy)}`;
    const route = { s3Proxy: `http://${address}`, s3Endpoint: `${scheme}://${address}` };
    return openObjectStore("s3://b", { env, backoffMs: 0, ...route, ...options }).get("a");
  };

  it("names a proxy that wants credentials", async () => {
    for (const scheme of ["http", "https"]) {
      const proxy = createServer(reply(407)).on("connect", (_request, socket) => socket.end("HTTP/1.1 407 No\r\n\r\n"));
      await assert.rejects(getThrough(proxy, scheme), { code: "INVALID_CONFIG", message: /proxy .* 407 .*PASSWORD/ });
    }
  });

  it("gives up on a proxy that stalls before or after it opens the tunnel @slow", async () => {
    for (const answer of ["", "HTTP/1.1 200 OK\r\n\r\n"]) {
      const proxy = createServer().on("connect", (_request, socket) =>
        socket.on("error", () => socket.destroy()).write(answer),
      );
      await assert.rejects(getThrough(proxy, "https", { idleTimeoutMs: 20 }), /8 attempts.*through the proxy.*stalled/);
    }
  });

  it("asks STS through the proxy, but not the container's credentials agent", async () => {
    writeFileSync(at("token"), "token");
    const url = `http://127.0.0.1:${await listen(createServer(reply(401)))}`;
    const role = { AWS_ROLE_ARN: "role", AWS_WEB_IDENTITY_TOKEN_FILE: at("token"), AWS_ENDPOINT_URL_STS: url };
    const proxy = () => createServer(reply(403, "proxied"));
    await assert.rejects(getThrough(proxy(), "http", { env: role }), /STS.*proxied/);
    await assert.rejects(getThrough(proxy(), "http", { env: { AWS_CONTAINER_CREDENTIALS_FULL_URI: url } }), /: 401/);
  });

  it("authenticates, reuses its tunnel and checks the server's name (needs openssl) @slow", async function () {
    this.timeout(60_000);
    const args = "req -x509 -newkey ed25519 -nodes -subj /CN=s3 -keyout key -out cert -addext".split(" ");
    if (spawnSync("openssl", [...args, "subjectAltName=DNS:s3.test,IP:127.0.0.1"], { cwd: at() }).error) this.skip();
    const tls = { key: readFileSync(at("key")), cert: readFileSync(at("cert")) };
    const port = await listen(
      createTlsServer(tls, ({ headers }, response) => response.end(headers["proxy-authorization"] ?? headers.host)),
    );
    const tunnels: string[] = [];
    const tunnel = ({ url, headers }: IncomingMessage, socket: Socket) => {
      tunnels.push(`${url} ${atob(headers["proxy-authorization"]?.slice("Basic ".length) ?? "")}`);
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      pipeline(socket, connect(port, "127.0.0.1"), socket, () => socket.destroy());
    };
    const proxies = [
      `http://me:p%40ss@127.0.0.1:${await listen(createServer().on("connect", tunnel))}`,
      `https://me:p%40ss@127.0.0.1:${await listen(createTlsServer(tls).on("connect", tunnel))}`,
    ];
    // Node reads NODE_EXTRA_CA_CERTS only when it starts.
    const script = `
      import { openObjectStore } from "${new URL("../open-object-store.ts", import.meta.url).href}";
      for (const HTTPS_PROXY of ${JSON.stringify(proxies)}) {
        const open = (s3Endpoint) => openObjectStore("s3://b", { s3Endpoint, env: { ...process.env, HTTPS_PROXY } });
        const store = open("https://s3.test");
        console.log(String(await store.get("a")), String(await store.get("b")));
        await open("https://other.test").get("a").catch(({ code }) => console.log(code));
      }`;
    const flags = ["--conditions=rhea-source", "--import=tsx", "--input-type=module", "-e", script];
    const { stdout, stderr } = await promisify(execFile)(process.execPath, flags, {
      env: { ...env, AWS_EC2_METADATA_DISABLED: "true", NODE_EXTRA_CA_CERTS: at("cert") },
    });
    assert.doesNotMatch(stderr, /AWS|aws-sdk|smithy/);
    assert.equal(stdout, "s3.test s3.test\nINVALID_CONFIG\n".repeat(2));
    assert.deepEqual(
      tunnels,
      proxies.flatMap(() => ["s3.test:443 me:p@ss", "other.test:443 me:p@ss"]),
    );
  });
});
