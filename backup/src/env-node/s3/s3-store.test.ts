import assert from "node:assert/strict";
import type { RequestListener } from "node:http";
import { hasSeaweedFs, startSeaweedFs, type SeaweedFs } from "@rhea/testkit";
import { describeObjectStore, listNames } from "../../objects/object-store-suite.js";
import { openObjectStore } from "../open-object-store.js";
import type { S3Options } from "./s3-store.js";
import { errorXml, forward, reply, serversPerTest } from "./testing/servers.js";

describe("the S3 store on SeaweedFS (needs weed on the PATH) @slow", () => {
  const serve = serversPerTest();
  const body = Buffer.alloc(300_000, "body");
  const reset: RequestListener = (request) => request.socket.resetAndDestroy();
  let server: SeaweedFs | undefined;
  let prefix = 0;
  const open = (options: S3Options = {}, location = `s3://${server!.bucket}/a b/${prefix}`) =>
    openObjectStore(location, { backoffMs: 1, ...options, env: { ...server!.env, ...options.env } });
  const proxy = (fault?: Parameters<typeof forward>[1]) => forward(server!.endpoint, fault);
  const afterFaults = async (...faults: RequestListener[]) => open({ s3Endpoint: await serve(...faults, proxy()) });

  before(async function () {
    if (!hasSeaweedFs()) this.skip();
    this.timeout(90_000);
    server = await startSeaweedFs();
    await open().put("warm-up", body);
  });
  beforeEach(() => prefix++);
  after(() => server?.close());

  describeObjectStore(open);

  it("lists more than a page, and repeats a page that broke", async () => {
    const store = open();
    const names = Array.from({ length: 1020 }, (_, i) => `chains/${i % 3}/m/${i}`).sort();
    for (let i = 0; i < names.length; i += 20) {
      await Promise.all(names.slice(i, i + 20).map((name) => store.put(name, Buffer.alloc(0))));
    }
    assert.deepEqual(await listNames(await afterFaults(proxy(), proxy("break"))), names);
    assert.deepEqual(await listNames(store, "chains/"), names);
    await assert.rejects(listNames(await afterFaults(proxy(), reply(403))), { code: "PERMISSION_DENIED" });
  });

  it("keeps prefixes apart, and works at the root of a bucket", async () => {
    const at = (path: string) => open({}, `s3://${server!.bucket}${path}`);
    await at("/prod2/").put("a", body);
    assert.deepEqual(await listNames(at("/prod")), []);
    assert.deepEqual(await listNames(at(""), "prod"), ["prod2/a"]);
  });

  it("retries every call after throttling, server errors and broken connections", async () => {
    const faulty = () =>
      afterFaults(reply(503, errorXml("SlowDown")), reply(429), reply(502, "<html"), reset, proxy("break"));
    await (await faulty()).put("a", body);
    assert.deepEqual(await (await faulty()).get("a"), body);
    assert.deepEqual(await listNames(await faulty()), ["a"]);
    await (await faulty()).delete("a");
    assert.equal(await open().get("a"), undefined);
  });

  it("retries a download that stalls", async () => {
    await open().put("a", body);
    const s3Endpoint = await serve(proxy("stall"), proxy());
    assert.deepEqual(await open({ s3Endpoint, idleTimeoutMs: 500 }).get("a"), body);
  });

  it("repeats an upload that was altered in transit", async () => {
    await (await afterFaults(proxy("alter"))).put("a", body);
    assert.ok((await open().get("a"))?.equals(body));
  });

  it("names a missing bucket", async () => {
    const store = open({}, "s3://missing/a");
    const expected = { code: "NOT_FOUND", message: /s3:\/\/missing\/a.*bucket does not exist/ };
    await assert.rejects(store.get("a"), expected);
    await assert.rejects(listNames(store), expected);
  });

  for (const name of ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]) {
    it(`names a wrong ${name}, also during a large upload`, async () => {
      const store = open({ env: { [name]: "wrong" } });
      const expected = { code: "PERMISSION_DENIED", message: new RegExp(`wrong credentials: check ${name}`) };
      await assert.rejects(listNames(store), expected);
      await assert.rejects(store.put("a", Buffer.alloc(16 << 20)), expected);
    });
  }

  it("reads with read-only credentials, and names the permission that a write lacks", async () => {
    await open().put("a", body);
    const store = open({ env: { AWS_ACCESS_KEY_ID: "reader" } });
    await assert.rejects(store.put("a", body), /need s3:PutObject/);
    await assert.rejects(store.delete("a"), /need s3:DeleteObject/);
    assert.deepEqual(await store.get("a"), body);
  });
});
