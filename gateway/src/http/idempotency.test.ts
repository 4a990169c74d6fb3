import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { ROUTES } from "../routes/index.js";
import { useGateways } from "../testing/gateways.js";
import { fingerprintOf, parseIdempotencyKey } from "./idempotency.js";
import type { Call } from "./route.js";

function uuidV7(timeMs = Date.now()): string {
  const time = timeMs.toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}

const newKey = (timeMs?: number) => ({ "idempotency-key": uuidV7(timeMs) });

describe("the form of an Idempotency-Key", () => {
  const [uuid, timeMs] = ["017f22e2-79b0-7cc3-98c4-dc0c0c07398f", 1_645_557_742_000];

  it("is a UUIDv7, bare or quoted, in any case", () => {
    for (const text of [uuid, `"${uuid}"`, uuid.toUpperCase()])
      assert.deepEqual(parseIdempotencyKey(text, timeMs), { digits: uuid.replaceAll("-", ""), issuedAt: timeMs });
  });

  it("is nothing else", () => {
    const damaged = uuid
      .split("")
      .flatMap((_, at) => ["", "g"].map((to) => uuid.slice(0, at) + to + uuid.slice(at + 1)));
    for (const text of ["", `"${uuid}`, `${uuid}, ${uuid}`, uuid.replace("-7c", "-4c"), ...damaged])
      assert.throws(() => parseIdempotencyKey(text, timeMs), { status: 400, message: /version 7/ }, text);
  });
});

describe("a request's fingerprint", () => {
  it("is that of earlier releases, whose gateway may have taken the first attempt", () => {
    const put = ROUTES.find(({ operation }) => operation === "put")!;
    const call = { key: Buffer.from("k"), query: { ttlMs: 5 }, headers: { "if-match": "*" } } as Call;
    assert.equal(fingerprintOf(put, call, Buffer.from("v")).toString("hex"), "650b9dc55c26a752");
  });
});

describe("a write with an Idempotency-Key", function () {
  const start = useGateways(this);

  /** Sends a request through one gateway, and returns its response with a function that repeats it through another. */
  async function begin() {
    const [one, other] = [await start(), await start()];
    const once = async (line: string, body?: string, headers = {}) => {
      const all = { ...headers, ...newKey() };
      const first = await one.send(line, body, all);
      const again = () => other.send(line, body, all);
      const assertRepeats = async () => {
        const { status, etag, json } = await again();
        assert.deepEqual({ status, etag, json }, { status: first.status, etag: first.etag, json: first.json });
      };
      return { ...first, again, assertRepeats };
    };
    const get = async (key: string) => {
      const { status, bytes } = await one.send(`GET /v1/kv/${key}`);
      return status === 404 ? undefined : bytes.toString();
    };
    return { one, other, once, get };
  }

  for (const [line, body, headers] of [
    ["PUT /v1/kv/x", "first"],
    ["PUT /v1/kv/x?keepTtl=true", "first"],
    ["PUT /v1/kv/x", "first", { "if-match": "*" }],
    ["PUT /v1/kv/x", "first", { "if-none-match": '"v1-zzz"' }],
    ["DELETE /v1/kv/x"],
    ["DELETE /v1/kv/x", undefined, { "if-match": "*" }],
    ["POST /v1/delete-prefix", '{"prefix":"x"}'],
    ["POST /v1/txn", '{"gets":[{"key":"x"}],"puts":[{"key":"x","value":"1"}]}'],
    ["POST /v1/txn", '{"gets":[{"key":"x"}],"puts":[{"key":"a","value":"1"},{"key":"x","value":"1"}]}'],
    ["POST /v1/txn", '{"gets":[{"key":"a"},{"key":"x"}]}'],
  ] as const)
    it(`returns its first result and undoes nothing: ${line} ${body ?? ""} ${JSON.stringify(headers ?? {})}`, async () => {
      const { one, once, get } = await begin();
      await one.send("PUT /v1/kv/x", "before");
      const first = await once(line, body, headers);
      assert.ok(first.status! < 300, first.json.detail);
      await first.assertRepeats();
      await one.send("PUT /v1/kv/x", "later");
      await first.assertRepeats();
      assert.equal(await get("x"), "later");
      await one.send("DELETE /v1/kv/x");
      await first.assertRepeats();
      assert.equal(await get("x"), undefined);
    });

  for (const [line, body, headers, status] of [
    ["PUT /v1/kv/x", "first", { "if-match": "*" }, 412],
    ["DELETE /v1/kv/x", undefined, { "if-match": "*" }, 412],
    ["POST /v1/renew/x?ttlMs=900000", undefined, { "if-match": "*" }, 412],
    ["POST /v1/renew/x?ttlMs=900000", undefined, {}, 404],
    ["POST /v1/txn", '{"checks":[{"key":"x","value":"later"}],"deletes":[{"key":"x"},{"key":"a"}]}', {}, 412],
  ] as const)
    it(`fails again after its condition has come true: ${line} ${JSON.stringify(headers)}`, async () => {
      const { one, once } = await begin();
      const first = await once(line, body, headers);
      assert.equal(first.status, status);
      const { etag } = await one.send("PUT /v1/kv/x?ttlMs=600000", "later");
      await first.assertRepeats();
      const after = await one.send("GET /v1/kv/x");
      assert.equal(after.etag, etag);
      assert.ok(Number(after.headers["rhea-ttl-ms"]) <= 600_000);
    });

  it("succeeds again although its own write has changed the version", async () => {
    const { once } = await begin();
    const created = await once("PUT /v1/kv/x", "1", { "if-none-match": "*" });
    const updated = await once("PUT /v1/kv/x", "2", { "if-match": created.etag });
    assert.deepEqual([created.status, updated.status], [204, 204]);
    for (const { assertRepeats } of [created, updated]) await assertRepeats();
  });

  it("takes numbers and resets a sequence once", async () => {
    const { one, once } = await begin();
    const reset = await once("DELETE /v1/sequences/s");
    const taken = await once("POST /v1/sequences/s?step=10");
    for (const { assertRepeats } of [taken, reset]) await assertRepeats();
    assert.deepEqual((await one.send("GET /v1/sequences/s")).json, { next: 10 });
  });

  for (const [line, body, headers] of [
    ["POST /v1/sequences/concurrent"],
    ["PUT /v1/kv/x", "1", { "if-match": "*" }],
    ["POST /v1/txn", '{"puts":[{"key":"a","value":"1"},{"key":"x","value":"1"}]}'],
  ] as const)
    it(`gives concurrent repeats one result: ${line}`, async () => {
      const { one, other } = await begin();
      await one.send("PUT /v1/kv/x", "0");
      const all = { ...headers, ...newKey() };
      const responses = await Promise.all([one, other, one, other, one, other].map((via) => via.send(line, body, all)));
      assert.ok(responses[0]!.status! < 300);
      assert.equal(new Set(responses.map(({ status, etag, bytes }) => `${status} ${etag} ${String(bytes)}`)).size, 1);
    });

  it("gives a repeat the same grant of a lock, with what is left of its lease", async () => {
    const { one, once } = await begin();
    const first = await once("POST /v1/locks/granted?leaseMs=600000");
    const { handle, fencingToken } = first.json;
    const renewal = await once(`PUT /v1/locks/granted?leaseMs=600000&handle=${handle}`);
    const { validMs, ...grant } = (await first.again()).json;
    assert.deepEqual(grant, { handle, fencingToken });
    for (const ms of [validMs, (await renewal.again()).json.validMs]) assert.ok(ms > 400_000 && ms < 600_000);

    const release = await once(`DELETE /v1/locks/granted?handle=${handle}`);
    assert.equal(release.status, 204);
    const next = await one.send("POST /v1/locks/granted?leaseMs=600000");
    await release.assertRepeats();
    assert.deepEqual((await first.again()).json, { handle, fencingToken, validMs: 0 });
    assert.deepEqual((await renewal.again()).json, { validMs: 0 });
    const broken = await once(`POST /v1/break-lock/granted?fencingToken=${next.json.fencingToken}`);
    assert.equal(broken.status, 200);
    await broken.assertRepeats();
  });

  for (const waitMs of [0, 50])
    it(`is refused a lock again after it is free, with waitMs=${waitMs}`, async () => {
      const { one, once } = await begin();
      const { handle } = (await one.send("POST /v1/locks/held?leaseMs=600000")).json;
      const first = await once(`POST /v1/locks/held?leaseMs=600000&waitMs=${waitMs}`);
      assert.equal(first.json.code, "LOCK_HELD");
      await one.send(`DELETE /v1/locks/held?handle=${handle}`);
      await first.assertRepeats();
      assert.equal((await one.send("GET /v1/locks/held")).status, 404);
    });

  it("continues its wait for a lock on another gateway", async () => {
    const { one, other } = await begin();
    const { handle } = (await other.send("POST /v1/locks/awaited?leaseMs=600000")).json;
    const [line, key] = ["POST /v1/locks/awaited?leaseMs=600000&waitMs=50000", newKey()];
    const interrupted = one.send(line, undefined, key);
    await one.untilMetric(/^rhea_gateway_waiting\w* 1$/m);
    await one.running.close();
    assert.equal((await interrupted).status, 503);
    const repeat = other.send(line, undefined, key);
    await other.send(`DELETE /v1/locks/awaited?handle=${handle}`);
    const { status, json } = await repeat;
    assert.equal(status, 200);
    assert.equal((await other.send(line, undefined, key)).json.handle, json.handle);
  });

  it("gives one grant to repeats that wait at the same time", async () => {
    const { one, other } = await begin();
    const { handle } = (await one.send("POST /v1/locks/raced?leaseMs=600000")).json;
    const [line, key] = ["POST /v1/locks/raced?leaseMs=1000&waitMs=50000", newKey()];
    const waiting = [one, other].map((via) => via.send(line, undefined, key));
    for (const via of [one, other]) await via.untilMetric(/^rhea_gateway_waiting\w* 1$/m);
    await one.send(`DELETE /v1/locks/raced?handle=${handle}`);
    const [first, second] = await Promise.all(waiting);
    assert.deepEqual([first!.status, second!.status, second!.json.fencingToken], [200, 200, first!.json.fencingToken]);
  });

  it("is refused for another request, in the same region", async () => {
    const { one, get } = await begin();
    const key = newKey();
    assert.equal((await one.send("PUT /v1/kv/x?ttlMs=600000&keepTtl=false", "1", key)).status, 204);
    assert.equal((await one.send("PUT /v1/kv/%78?keepTtl=false&ttlMs=600000", "1", key)).status, 204);
    for (const [line, body, headers] of [
      ["PUT /v1/kv/x?ttlMs=600000&keepTtl=false", "2"],
      ["PUT /v1/kv/x?ttlMs=600000&keepTtl=false", "1", { "if-match": "*" }],
      ["PUT /v1/kv/y?ttlMs=600000&keepTtl=false", "1"],
      ["PUT /v1/kv/x", "1"],
      ["DELETE /v1/kv/x"],
    ] as const) {
      const { status, json } = await one.send(line, body, { ...key, ...headers });
      assert.deepEqual([status, json.code, json.maybeApplied], [422, "IDEMPOTENCY_KEY_REUSED", false], line);
    }
    assert.deepEqual([await get("y"), await get("x")], [undefined, "1"]);
  });

  it("is refused if the key is malformed, too old or from the future", async () => {
    const { one, get } = await begin();
    for (const [headers, expected, detail] of [
      [{ "idempotency-key": randomUUID() }, [400, "INVALID_ARGUMENT", false], /version 7/],
      [newKey(Date.now() + 3_600_000), [400, "INVALID_ARGUMENT", false], /clock/],
      [newKey(Date.now() - 601_000), [422, "IDEMPOTENCY_KEY_EXPIRED", true], /s old/],
    ] as const) {
      const { status, json } = await one.send("PUT /v1/kv/x", "1", headers);
      assert.deepEqual([status, json.code, json.maybeApplied], expected);
      assert.match(json.detail, detail);
    }
    assert.equal(await get("x"), undefined);
  });

  it("is in the OpenAPI document for every route that writes", async () => {
    type Paths = Record<string, Record<string, { parameters: { name: string }[] }>>;
    const { paths } = (await (await start()).send("GET /openapi.json")).json as unknown as { paths: Paths };
    for (const { path, method, isWrite } of ROUTES) {
      const names = paths[path]![method.toLowerCase()]!.parameters.map(({ name }) => name);
      assert.equal(names.includes("Idempotency-Key"), isWrite, `${method} ${path}`);
    }
  });
});
