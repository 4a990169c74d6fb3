import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { folderPerTest, listenOnLoopback } from "@rhea/testkit";
import { listNames } from "../../testing/object-store-suite.js";
import { openObjectStore } from "../open-object-store.js";
import type { S3Options } from "./s3-store.js";
import { errorXml, reply, serversPerTest } from "./testing/servers.js";

describe("S3 failures", () => {
  const serve = serversPerTest();
  const at = folderPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  const open = (s3Endpoint: string, options?: S3Options) =>
    openObjectStore("s3://b", { s3Endpoint, env, backoffMs: 0, ...options });

  for (const [what, handler, message] of [
    ["a redirect to another region", reply(301, "", { "x-amz-bucket-region": "eu-west-1" }), /--s3-region eu-west-1/],
    [
      "a wrong signing region",
      reply(400, errorXml("AuthorizationHeaderMalformed", "<Region>x</Region>")),
      /wrong region us-east-1/,
    ],
    ["clock skew by its code", reply(403, errorXml("RequestTimeTooSkewed")), /clock skew/],
    ["clock skew by the server's date", reply(403, "", { date: new Date(0).toUTCString() }), /clock skew.*1970/],
    ["the 404 of a web server", reply(404, "not found"), /not from an S3 API/],
  ] as const) {
    it(`name ${what}, without a retry`, async () => {
      await assert.rejects(open(await serve(handler, reply(200))).get("a"), { code: "INVALID_CONFIG", message });
    });
  }

  it("include a web page in place of an upload's result or a listing", async () => {
    const store = open(await serve(reply(200, "<html></html>")));
    await assert.rejects(store.put("a", Buffer.alloc(1)), /not from an S3 API/);
    await assert.rejects(listNames(store), /not from an S3 API/);
  });

  it("include an incomplete listing, but not a full page of XML entities @slow", async () => {
    const list = async (xml: string) => listNames(open(await serve(reply(200, `<ListBucketResult>${xml}`))));
    const entry = "<Contents><Key>a</Key><ETag>&quot;0&quot;</ETag><Size>1</Size></Contents>";
    await assert.rejects(list(entry), /truncated/);
    await assert.rejects(list("<IsTruncated>true</IsTruncated></ListBucketResult>"), /continuation token/);
    assert.equal((await list(`${entry.repeat(1000)}</ListBucketResult>`)).length, 1000);
  });

  it("are reported when the retries run out", async () => {
    await assert.rejects(open(await serve(reply(429))).get("a"), { code: "SERVER_BUSY", message: /after 8 attempts/ });
    const silent = open(await serve(() => undefined), { idleTimeoutMs: 5 });
    await assert.rejects(silent.put("a", Buffer.alloc(1)), { code: "UNAVAILABLE", message: /stalled/ });
  });

  it("are CANCELLED after an abort during a request or its backoff", async () => {
    for (const isInBackoff of [false, true]) {
      const stop = new AbortController();
      const endpoint = await serve(({ socket }) => {
        if (isInBackoff) socket.on("close", () => stop.abort()).end();
        else stop.abort();
      });
      await assert.rejects(open(endpoint, { signal: stop.signal, backoffMs: 1e6, idleTimeoutMs: 1e6 }).get("a"), {
        code: "CANCELLED",
      });
    }
  });

  it("name a port without TLS", async () => {
    await assert.rejects(open((await serve(reply(200))).replace("http", "https")).get("a"), /does not serve TLS/);
  });

  it("say how to trust a certificate (needs openssl) @slow", async function () {
    const args = "req -x509 -newkey rsa:2048 -nodes -subj /CN=s3 -keyout key -out cert".split(" ");
    if (spawnSync("openssl", args, { cwd: at() }).error) this.skip();
    const server = createServer({ key: readFileSync(at("key")), cert: readFileSync(at("cert")) }, reply(200));
    const read = open(`https://127.0.0.1:${await listenOnLoopback(server)}`).get("a");
    await assert.rejects(
      read.finally(() => server.close()),
      /not trusted.*NODE_EXTRA_CA_CERTS/,
    );
  });
});
