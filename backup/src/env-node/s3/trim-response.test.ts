import assert from "node:assert/strict";
import * as fc from "fast-check";
import { listNames } from "../../testing/object-store-suite.js";
import { openObjectStore } from "../open-object-store.js";
import { reply, serversPerTest } from "./testing/servers.js";

const RETAIN_UNTIL = "x-amz-object-lock-retain-until-date";
const FORMS = ["Fri, 01 Jan 2100 00:00:00 GMT", "2100-01-01T00:00:00.000+0000", "4102444800000", "4102444800"];

describe("responses that are not in AWS's form", () => {
  const serve = serversPerTest();
  const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  const open = async (...handlers: Parameters<typeof serve>) =>
    openObjectStore("s3://b", { s3Endpoint: await serve(...handlers), env, backoffMs: 1 });

  it("are read and listed, whatever their dates", async () => {
    const property = fc.property(fc.stringMatching(/^[\w:+,. -]*$/), async (date) => {
      const element = date === "" ? "<LastModified/>" : `<LastModified>${date}</LastModified>`;
      const body = `<ListBucketResult><Contents><Key>x</Key>${element}</Contents></ListBucketResult>`;
      const store = await open(reply(200, body, { "last-modified": date, expires: date, [RETAIN_UNTIL]: date }));
      assert.equal(String(await store.get("x")), body);
      assert.deepEqual(await listNames(store), ["x"]);
    });
    await fc.assert(property, { numRuns: 15, examples: [...FORMS, "", "9".repeat(15)].map((date) => [date]) });
  });

  it("still protect a locked object", async () => {
    for (const date of FORMS) {
      const store = await open(reply(200, "", { "x-amz-version-id": "v1", [RETAIN_UNTIL]: date }));
      await assert.rejects(store.delete("x"), /locked until 2100-01-01T00:00:00.000Z/);
    }
  });

  it("name a proxy's limit on the size of uploads", async () => {
    const store = await open(reply(413, "<html><title>413 Request Entity Too Large</title></html>"));
    await assert.rejects(store.put("x", Buffer.of(1)), {
      code: "INVALID_CONFIG",
      message: /limits the size of uploads/,
    });
  });
});
