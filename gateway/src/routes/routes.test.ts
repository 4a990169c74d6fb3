import assert from "node:assert/strict";
import { useGateways } from "../testing/gateways.js";

const puts = (value: string, ...keys: string[]) => ({ puts: keys.map((key) => ({ key, value })) });

describe("the HTTP API @slow", function () {
  const start = useGateways(this);

  it("refuses to take more numbers than a sequence has left", async () => {
    const api = await start();
    const take = (step: number) => api.send(`POST /v1/sequences/last?step=${step}`);
    assert.equal((await take(Number.MAX_SAFE_INTEGER - 1)).status, 200);
    const { status, json } = await take(2);
    assert.deepEqual([status, json.code, json.maybeApplied], [409, "SEQUENCE_EXHAUSTED", false]);
  });

  it("stores a body as it is whatever its Content-Type, and never serves it as HTML", async () => {
    const api = await start();
    const value = Buffer.from("<html>a=b+%\xff", "latin1");
    for (const type of [
      "application/x-www-form-urlencoded",
      "application/json",
      "text/plain",
      "text/html",
      "nonsense",
      "",
    ]) {
      const put = await api.send("PUT /v1/kv/a.html", value, { "content-type": type });
      const { bytes, etag, headers } = await api.send("GET /v1/kv/a.html");
      assert.deepEqual(
        [put.status, bytes, etag, headers["content-type"], headers["x-content-type-options"]],
        [204, value, put.etag, "application/octet-stream", "nosniff"],
      );
    }
    const head = await api.send("HEAD /v1/kv/a.html");
    assert.deepEqual([head.headers["content-length"], head.bytes.length], ["12", 0]);
    const unchanged = await api.send("HEAD /v1/kv/a.html", undefined, { "if-none-match": head.etag });
    assert.deepEqual([unchanged.status, unchanged.headers["content-length"]], [304, "12"]);
    await api.send("PUT /v1/kv/a.html");
    assert.equal((await api.send("GET /v1/kv/a.html")).headers["content-length"], "0");
    assert.equal((await api.send("DELETE /v1/kv/a.html")).status, 204);
    assert.equal((await api.send("GET /v1/kv/a.html")).json.code, "NOT_FOUND");
  });

  it("keeps a renewed TTL through writes, and refuses a delete that a renewal has overtaken", async () => {
    const api = await start();
    const deleteWithin = async (maxTtlMs: number) =>
      (await api.transact({ checks: [{ key: "a", maxTtlMs }], deletes: [{ key: "a" }] })).status;
    const { etag } = await api.send("PUT /v1/kv/a?ttlMs=60000", "1");
    await api.send("POST /v1/renew/a?ttlMs=3600000");
    assert.equal(await deleteWithin(60_000), 412);
    assert.equal((await api.send("PUT /v1/kv/a?keepTtl=true", "2", { "if-match": etag })).status, 204);
    await api.transact({ puts: [{ key: "a", value: "3", keepTtl: true }] });
    assert.equal((await api.send("PUT /v1/kv/a?keepTtl=true&ttlMs=5", "4")).status, 400);
    const { bytes, headers } = await api.send("GET /v1/kv/a");
    assert.deepEqual([String(bytes), Number(headers["rhea-ttl-ms"]) > 3_000_000], ["3", true]);
    assert.equal(await deleteWithin(3_600_000), 200);
  });

  it("keeps a TTL in a conditional write unless told otherwise, and creates no key with keepTtl", async () => {
    const api = await start();
    const hasTtlAfter = async (write: (etag: string) => Promise<unknown>) => {
      await write((await api.send("PUT /v1/kv/a?ttlMs=60000", "1")).etag);
      const { bytes, headers } = await api.send("GET /v1/kv/a");
      assert.equal(String(bytes), "2");
      return "rhea-ttl-ms" in headers;
    };
    const checks = [{ key: "a", value: "1" }];
    assert.ok(await hasTtlAfter((etag) => api.send("PUT /v1/kv/a", "2", { "if-match": etag })));
    assert.ok(await hasTtlAfter(() => api.send("PUT /v1/kv/a", "2", { "if-match": "*" })));
    assert.ok(await hasTtlAfter(() => api.transact({ checks, puts: [{ key: "a", value: "2" }] })));
    assert.ok(!(await hasTtlAfter(() => api.send("PUT /v1/kv/a", "2"))));
    assert.ok(!(await hasTtlAfter(() => api.send("PUT /v1/kv/a?keepTtl=false", "2", { "if-match": "*" }))));
    assert.ok(!(await hasTtlAfter(() => api.transact({ checks, puts: [{ key: "a", value: "2", keepTtl: false }] }))));
    assert.equal((await api.send("PUT /v1/kv/absent?keepTtl=true", "1")).status, 404);
    assert.equal((await api.transact({ puts: [{ key: "absent", value: "1", keepTtl: true }] })).status, 404);
  });

  it("keeps apart keys with slashes, dots, % and +, and any bytes", async () => {
    const api = await start();
    const paths = [
      "%252F",
      "Li4?keyEncoding=base64url",
      "/a/",
      "a%20b",
      "a+b",
      "a/../b",
      "a//b",
      "a%2Fb",
      "a;b",
      "%FF%00",
      "%FF".repeat(4_096),
    ];
    for (const path of paths) await api.send(`PUT /v1/kv/${path}`, path);
    for (const path of paths) assert.equal(String((await api.send(`GET /v1/kv/${path}`)).bytes), path);
    const { entries } = (await api.send("GET /v1/kv?end=%FF%01")).json;
    assert.deepEqual(
      entries.map(({ key, keyBase64 }) => key ?? keyBase64),
      ["%2F", "..", "/a/", "a b", "a+b", "a/../b", "a//b", "a/b", "a;b", "/wA="],
    );
  });

  it("evaluates If-Match and If-None-Match", async () => {
    const api = await start();
    const cases = `PUT if-match NOW 204|PUT if-match OLD 412|PUT if-match BARE 204|PUT if-match OLD,NOW 204
      PUT if-match W/NOW 204|PUT if-match W/OLD 412|DELETE if-match W/NOW 204|PUT if-match "BARE-gzip" 204
      PUT if-match "x" 412|PUT if-match * 204|PUT if-match  400|PUT if-match "x 400
      PUT if-none-match * 412|PUT if-none-match NOW 412|PUT if-none-match OLD 204|DELETE if-match OLD 412
      DELETE if-match NOW 204|GET if-none-match W/NOW 304|HEAD if-none-match * 304|GET if-none-match OLD 200
      GET if-match OLD 412|GET if-match NOW 200|PUT if-none-match "*" 412|PUT if-match "*" 204`;
    for (const row of cases.split(/\||\n */)) {
      const [method = "", header = "", tags = "", status] = row.split(" ");
      const [old, now] = [await api.send("PUT /v1/kv/k"), await api.send("PUT /v1/kv/k")];
      const value = tags.replace("OLD", old.etag).replace("NOW", now.etag).replace("BARE", now.etag.slice(1, -1));
      const response = await api.send(`${method} /v1/kv/k`, undefined, { [header]: value });
      assert.equal(String(response.status), status, row);
      assert.equal((await api.send("GET /v1/kv/k")).etag, status === "204" ? response.etag : now.etag, row);
    }
    assert.equal((await api.send("PUT /v1/kv/absent", "", { "if-match": "*" })).status, 412);
  });

  it("lets one of many callers create or replace a version, and all of them replace any", async () => {
    const apis = [await start(), await start()];
    const winners = async (headers: Record<string, string>) => {
      const all = await Promise.all(
        Array.from({ length: 64 }, (_, i) => apis[i % 2]!.send("PUT /v1/kv/k", "", headers)),
      );
      return all.filter(({ status }) => status === 204).map(({ etag }) => etag);
    };
    const created = await winners({ "if-none-match": "*" });
    assert.deepEqual([created.length, (await winners({ "if-match": created[0]! })).length], [1, 1]);
    assert.equal(new Set(await winners({ "if-match": "*" })).size, 64);
  });

  it("shows a TTL, and reports its end", async () => {
    const api = await start();
    const next = await api.watch("key=k&atomic=false&previous=true");
    await api.send("PUT /v1/kv/k?ttlMs=90000", "long");
    assert.ok(Number((await api.send("GET /v1/kv/k")).headers["rhea-ttl-ms"]) > 30_000);
    await api.transact({ puts: [{ key: "k", value: "short", ttlMs: 1 }] });
    const changes = [await next(), await next(), await next()].flatMap((event) => event.changes);
    assert.deepEqual(
      changes.map(({ kind }) => kind),
      ["put", "put", "expire"],
    );
    assert.equal(changes[1]?.["previous"], "long");
  });

  it("applies a transaction across regions, or names the check that failed", async () => {
    const api = await start();
    const { etag } = await api.send("PUT /v1/kv/a", "1");
    const body = {
      checks: [
        { key: "b", absent: true },
        { key: "a", version: etag },
      ],
      gets: [{ key: "a" }, { key: "z" }],
      deletes: [{ key: "a" }],
      puts: [{ keyBase64: "eg==", valueBase64: "/w==" }],
    };
    const { json } = await api.transact(body);
    const version = (await api.send("GET /v1/kv/z")).etag.slice(1, -1);
    assert.deepEqual(json.puts, [{ keyBase64: "eg==", version }]);
    assert.deepEqual(json.gets, [
      { key: "a", value: "1", version: etag.slice(1, -1) },
      { key: "z", absent: true },
    ]);
    const again = await api.transact(body);
    assert.deepEqual([again.status, again.json.failedCheck], [412, 1]);
    const read = await api.transact({ checks: [{ key: "z", valueBase64: "/w==" }], gets: body.gets });
    assert.deepEqual(read.json.gets, [
      { key: "a", absent: true },
      { key: "z", valueBase64: "/w==", version },
    ]);
  });

  it("continues a list and then its watch on one gateway after another, without a gap", async () => {
    let api = await start();
    await api.transact(puts("0", "a", "b", "z"));
    const first = (await api.send("GET /v1/kv?limit=1&forWatch=true")).json;
    let id = "";
    for (const value of ["1", "2\n\u2028", '{"3":"\\":"}:\\']) {
      await api.transact(puts(value, "b", "z"));
      await api.running.close();
      api = await start("--heartbeat-ms", "100");
      const { entries } = (await api.send(`GET /v1/kv?limit=1&cursor=${first.cursor!}`)).json;
      assert.deepEqual(
        entries.flatMap((row) => [row["key"], row["value"]]),
        ["b", "0"],
      );
      const next = await api.watch(`from=${first.position}`, { "last-event-id": id });
      const event = await next();
      assert.deepEqual(
        event.changes.map((change) => change["value"]),
        [value, value],
      );
      ({ id } = value === "1" ? event : await next("progress"));
    }
  });

  it("ends a page of large values early", async () => {
    const api = await start();
    for (const key of "abc") await api.send(`PUT /v1/kv/${key}`, Buffer.alloc(2 << 20, key));
    const { entries, cursor } = (await api.send("GET /v1/kv?reverse=true")).json;
    const rest = (await api.send(`GET /v1/kv?keysOnly=true&cursor=${cursor!}`)).json;
    assert.deepEqual(
      [entries.length, rest.entries.map(({ key, value }) => [key, value]), rest.cursor],
      [2, [["a", undefined]], undefined],
    );
  });

  it("takes, reads and resets a sequence", async () => {
    const api = await start();
    assert.deepEqual((await api.send("POST /v1/sequences/s?step=5")).json, { start: 0, end: 5 });
    assert.deepEqual((await api.send("GET /v1/sequences/s")).json, { next: 5 });
    await api.send("DELETE /v1/sequences/s");
    assert.deepEqual((await api.send("POST /v1/sequences/s")).json, { start: 0, end: 1 });
  });

  it("renews a key that has a TTL, and keeps its ETag", async () => {
    const api = await start();
    const renew = async (headers = {}) => (await api.send("POST /v1/renew/k?ttlMs=900000", "", headers)).status;
    assert.equal(await renew(), 404);
    const old = await api.send("PUT /v1/kv/k");
    assert.equal(await renew(), 400);
    const { etag } = await api.send("PUT /v1/kv/k?ttlMs=60000");
    assert.deepEqual(
      [await renew({ "if-match": old.etag }), await renew({ "if-none-match": "*" }), await renew({ "if-match": etag })],
      [412, 400, 204],
    );
    const got = await api.send("GET /v1/kv/k");
    assert.deepEqual([got.etag, Number(got.headers["rhea-ttl-ms"]) > 60_000], [etag, true]);
  });

  it("renews and releases a lock after its gateway is gone, and fences the old holder", async () => {
    const [first, api] = [await start(), await start()];
    const path = "/v1/locks/job";
    const { handle, fencingToken } = (await first.send(`POST ${path}?leaseMs=30000&context=me`)).json;
    await first.running.close();
    const fenced = async () =>
      (await api.transact({ checks: [{ key: "job", fencingToken }], ...puts("", "z") })).status;
    const renew = () => api.send(`PUT ${path}?leaseMs=90000&handle=${handle}`);
    assert.equal((await api.send(`POST ${path}?leaseMs=1000&waitMs=1`)).json.code, "LOCK_HELD");
    assert.ok((await renew()).json.validMs > 60_000);
    assert.match(String((await api.send(`GET ${path}`)).bytes), /"remainingMs":[6-9]\d{4},"context":"me"/);
    assert.equal(await fenced(), 200);
    const waiter = api.send(`POST ${path}?leaseMs=30000&waitMs=30000`);
    await api.untilMetric(/waiting_requests 1/);
    assert.equal((await api.send(`DELETE ${path}?handle=${handle}`)).status, 204);
    assert.ok((await waiter).json.fencingToken > fencingToken);
    assert.deepEqual(
      [await fenced(), (await renew()).status, (await api.send(`DELETE ${path}?handle=${handle}`)).status],
      [412, 409, 409],
    );
  });

  it("takes an ETag that a proxy has weakened as a transaction's version", async () => {
    const api = await start();
    const { etag } = await api.send("PUT /v1/kv/k");
    const update = async () =>
      (await api.transact({ checks: [{ key: "k", version: `W/${etag}` }], ...puts("", "k") })).status;
    assert.deepEqual([await update(), await update()], [200, 412]);
  });

  it("deletes a prefix, but not by a request that lacks one or says more", async () => {
    const api = await start();
    await api.transact(puts("", "a", "a/", "a/1", "a0", "z1"));
    const remove = async (body: object) => (await api.send("POST /v1/delete-prefix", JSON.stringify(body))).status;
    for (const body of [
      {},
      { prefix: "" },
      { prefixBase64: "" },
      { prefixBase64: "YQ==!" },
      { prefix: "a", end: "a/" },
      { prefix: "a/", prefixBase64: "YQ==" },
    ])
      assert.equal(await remove(body), 400, JSON.stringify(body));
    assert.equal((await api.send("DELETE /v1/kv?prefix=a")).status, 405);
    assert.deepEqual([await remove({ prefix: "a/" }), await remove({ prefixBase64: "eg==" })], [204, 204]);
    assert.deepEqual(
      (await api.send("GET /v1/kv")).json.entries.map(({ key }) => key),
      ["a", "a0"],
    );
  });
});
