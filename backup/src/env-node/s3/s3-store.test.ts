import assert from "node:assert/strict";
import type { RequestListener } from "node:http";
import { hasSeaweedFs, startSeaweedFs, type SeaweedFs } from "@rhea/testkit";
import { createObject } from "../../objects/create-object.js";
import { describeObjectStore, listNames } from "../../testing/object-store-suite.js";
import { openObjectStore } from "../open-object-store.js";
import { lazyClient } from "./client.js";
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
  const adminOf = (bucket: string) => lazyClient(bucket, { env: { ...server!.env, AWS_ACCESS_KEY_ID: "admin" } })();
  const createBucket = async (Bucket: string, ObjectLockEnabledForBucket?: true) => {
    const admin = await adminOf(Bucket);
    await admin.createBucket({ Bucket, ObjectLockEnabledForBucket });
    return admin;
  };
  const enableVersioning = async (Bucket: string) =>
    (await adminOf(Bucket)).putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
  const versionsIn = async (Bucket: string) => {
    const { DeleteMarkers = [], Versions = [] } = await (await adminOf(Bucket)).listObjectVersions({ Bucket });
    return { markers: DeleteMarkers.length, versions: Versions.length };
  };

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

  it("deletes all versions of an object, but none behind another's delete marker", async () => {
    const admin = await createBucket("versioned");
    const store = open({}, "s3://versioned");
    await store.put("a", body);
    await enableVersioning("versioned");
    for (const name of ["a", "a", "b"]) await store.put(name, body);
    await admin.deleteObject({ Bucket: "versioned", Key: "b" });
    assert.deepEqual(await versionsIn("versioned"), { markers: 1, versions: 4 });
    for (const name of ["a", "a", "b"]) await store.delete(name);
    assert.deepEqual(await versionsIn("versioned"), { markers: 1, versions: 1 });
    assert.equal(store.keepsDeletedVersions?.(), false);
  });

  it("hides an object whose versions it may not delete, and says so", async () => {
    const admin = await createBucket("guarded");
    await enableVersioning("guarded");
    const deny = {
      Effect: "Deny",
      Principal: "*",
      Action: "s3:DeleteObjectVersion",
      Resource: "arn:aws:s3:::guarded/*",
    };
    await admin.putBucketPolicy({
      Bucket: "guarded",
      Policy: JSON.stringify({ Version: "2012-10-17", Statement: [deny] }),
    });
    const store = open({}, "s3://guarded");
    await store.put("a", body);
    await store.delete("a");
    assert.deepEqual(await versionsIn("guarded"), { markers: 1, versions: 1 });
    assert.equal(store.keepsDeletedVersions?.(), true);
  });

  it("writes under Object Lock, and leaves a locked object readable", async () => {
    const admin = await createBucket("locked", true);
    const Rule = { DefaultRetention: { Mode: "COMPLIANCE", Days: 1 } } as const;
    await admin.putObjectLockConfiguration({
      Bucket: "locked",
      ObjectLockConfiguration: { ObjectLockEnabled: "Enabled", Rule },
    });
    const store = open({}, "s3://locked");
    await store.put("a", body);
    await assert.rejects(store.delete("a"), { code: "OPERATION_REFUSED", message: /locked until/ });
    assert.deepEqual(await store.get("a"), body);
  });

  it("leaves an object readable until its legal hold is lifted", async () => {
    const admin = await createBucket("held", true);
    const hold = (Status: "ON" | "OFF") =>
      admin.putObjectLegalHold({ Bucket: "held", Key: "a", LegalHold: { Status } });
    const store = open({}, "s3://held");
    await store.put("a", body);
    await hold("ON");
    for (const deleter of [store, open({}, "s3://held")])
      await assert.rejects(deleter.delete("a"), { code: "OPERATION_REFUSED", message: /legal hold/ });
    assert.deepEqual(await store.get("a"), body);
    await hold("OFF");
    await store.delete("a");
    assert.deepEqual(await versionsIn("held"), { markers: 0, versions: 0 });
  });

  it("writes where a policy demands If-None-Match, and survives a repeated upload", async () => {
    let denials = 0;
    const policy: RequestListener = (request, response) => {
      const isDenied = request.method === "PUT" && request.headers["if-none-match"] !== "*";
      if (isDenied) denials++;
      (isDenied ? reply(403, errorXml("AccessDenied")) : proxy())(request, response);
    };
    const store = open({ s3Endpoint: await serve(policy) });
    for (const name of ["a", "b", "a"]) await createObject(store, name, Buffer.of(1));
    await assert.rejects(createObject(store, "a", Buffer.of(2)), /forbids overwriting/);
    assert.equal(denials, 1);
  });

  it("asks for server-side encryption", async () => {
    const store = open({ s3Sse: "AES256" }, `s3://${server!.bucket}/sse`);
    await store.put("a", body);
    await store.put("empty", Buffer.of());
    const head = await (await adminOf(server!.bucket)).headObject({ Bucket: server!.bucket, Key: "sse/a" });
    assert.equal(head.ServerSideEncryption, "AES256");
    assert.deepEqual(await store.get("a"), body);
  });

  it("reaches a virtual-hosted bucket through a proxy", async () => {
    const s3Endpoint = server!.endpoint.replace("127.0.0.1", "s3.localhost");
    const store = open({ s3Endpoint, s3AddressingStyle: "virtual", s3Proxy: await serve(proxy()) });
    await store.put("a", body);
    assert.deepEqual(await open().get("a"), body);
    assert.deepEqual(await listNames(store), ["a"]);
    await store.delete("a");
    assert.equal(await store.get("a"), undefined);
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
