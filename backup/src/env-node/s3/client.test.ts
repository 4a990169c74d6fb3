import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { openObjectStore } from "../open-object-store.js";
import type { S3Options } from "./s3-store.js";
import { reply, serversPerTest } from "./testing/servers.js";

describe("the SDK's S3 client", () => {
  const serve = serversPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  /** The requests of an upload and a download, as a proxy that answers them sees them. */
  const requestsOf = async (options: S3Options = {}, bytes = 1) => {
    const seen: IncomingMessage[] = [];
    const s3Proxy = await serve((request, response) => {
      seen.push(request.resume().on("end", () => reply(200, "", { etag: '"1"' })(request, response)));
    });
    const store = openObjectStore("s3://a.b/p", { env, s3Proxy, s3Endpoint: "http://s3.localhost/base", ...options });
    await store.put("k", Buffer.alloc(bytes));
    await store.get("k");
    return seen;
  };

  it("sends no checksum headers, chunked encoding, Expect or x-id", async () => {
    const requests = await requestsOf({}, 3 << 20);
    assert.equal(requests[0]?.headers["content-length"], String(3 << 20));
    assert.match(requests[0].headers.authorization!, /SignedHeaders=\S*content-md5/);
    for (const { url, headers } of requests) {
      assert.equal(url, "http://s3.localhost/base/a.b/p/k");
      assert.doesNotMatch(Object.keys(headers).join(), /checksum|trailer|encoding|expect/);
    }
  });

  it("follows the addressing style, the region and the KMS key", async () => {
    const [put] = await requestsOf({ s3AddressingStyle: "virtual", s3Region: "my_zone", s3SseKmsKeyId: "alias/a" });
    assert.equal(put?.url, "http://a.b.s3.localhost/base/p/k");
    assert.match(put.headers.authorization!, /\/my_zone\/s3\/aws4_request/);
    assert.equal(put.headers["x-amz-server-side-encryption-aws-kms-key-id"], "alias/a");
  });

  it("ignores the SDK's own variables", async () => {
    const original = process.env;
    const variables = { AWS_USE_FIPS_ENDPOINT: "true", AWS_DEFAULTS_MODE: "invalid", AWS_PROFILE: "missing" };
    process.env = { ...original, ...variables };
    const [put] = await requestsOf().finally(() => (process.env = original));
    assert.equal(put?.url, "http://s3.localhost/base/a.b/p/k");
  });
});
