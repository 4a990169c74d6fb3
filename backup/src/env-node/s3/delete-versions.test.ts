import assert from "node:assert/strict";
import type { RequestListener } from "node:http";
import { openObjectStore } from "../open-object-store.js";
import { errorXml, reply, serversPerTest } from "./testing/servers.js";

describe("deleting from a bucket that refuses to delete versions", () => {
  const serve = serversPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  const version = { "x-amz-version-id": "v1" };
  const storeWithObject = async (readHeaders: Record<string, string>, refusal: RequestListener) => {
    let read = reply(200, "body", readHeaders);
    const s3Endpoint = await serve(reply(200, "", { etag: '"1"', ...version }), (request, response) => {
      if (request.method !== "DELETE") read(request, response);
      else if (request.url!.includes("versionId=")) refusal(request, response);
      else {
        read = reply(404, errorXml("NoSuchKey"));
        response.writeHead(204).end();
      }
    });
    const store = openObjectStore("s3://b", { s3Endpoint, env });
    await store.put("a", Buffer.from("body"));
    return store;
  };

  for (const [what, headers, status, message] of [
    ["a legal hold", { "x-amz-object-lock-legal-hold": "ON" }, 403, "Access Denied"],
    ["a lock that only AWS's refusal names", {}, 403, "Access Denied because object protected by object lock."],
    ["a lock that only MinIO's refusal names", {}, 400, "Object is WORM protected and cannot be overwritten"],
  ] as const) {
    it(`does not hide an object under ${what}`, async () => {
      const refusal = reply(status, `<Error><Code>AccessDenied</Code><Message>${message}</Message></Error>`);
      const store = await storeWithObject({ ...version, ...headers }, refusal);
      await assert.rejects(store.delete("a"), { code: "OPERATION_REFUSED" });
      assert.equal(String(await store.get("a")), "body");
    });
  }

  it("reports no kept versions if only uploads name a version, as on Cloudflare R2", async () => {
    const store = await storeWithObject({}, reply(501, errorXml("NotImplemented")));
    await store.delete("a");
    assert.equal(await store.get("a"), undefined);
    assert.equal(store.keepsDeletedVersions?.(), false);
  });
});
