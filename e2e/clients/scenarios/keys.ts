import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Entry } from "../driver.js";
import { LONG_MS, eventually, type Scenarios } from "../scenario.js";

export const KEY_SCENARIOS: Scenarios = {
  async "reads, writes and deletes any bytes"({ client, kv, prefix }) {
    const texts = ["", "/../a//b", "%2F ?#+&=", "\u0000\u00ff\u00fe", Buffer.from("é\u2028").toString("latin1")];
    for (const value of texts) {
      const key = prefix + value;
      assert.equal(await client.call("get", { key }), null);
      const version = await client.call("put", { key, value });
      assert.equal((await kv.get(Buffer.from(key, "latin1")))?.toString("latin1"), value);
      assert.deepEqual(await client.call("get", { key }), { key, value, version, hasTtl: false });
      assert.deepEqual(await client.call("list", { prefix: key }), [{ key, value, version, hasTtl: false }]);
      await client.call("delete", { key });
      assert.deepEqual(await kv.scan({ prefix }), []);
    }
  },

  async "writes only if a condition holds"({ client, kv, key }) {
    const version = await client.call("put", { key, value: "1", absent: true });
    await assert.rejects(client.call("put", { key, value: "2", absent: true }), { kind: "condition" });
    await client.call("put", { key, value: "3", version });
    for (const stale of [version, ""]) {
      await assert.rejects(client.call("put", { key, value: "4", version: stale }), { kind: "condition" });
      await assert.rejects(client.call("delete", { key, version: stale }), { kind: "condition" });
    }
    assert.equal(String(await kv.get(key)), "3");
  },

  async "finds the version in an ETag that a proxy has changed"({ client, proxy, key }) {
    for (const etag of ['"v1-br"', 'W/"v1-br"', '"v1-br-br"', '"v1-br-gzip"']) {
      proxy.plan([{ status: 200, body: "", headers: { etag } }]);
      assert.equal((await client.call<Entry>("get", { key })).version, "v1-br");
    }
  },

  async "sets, keeps and drops a TTL"({ client, key }) {
    const hasTtl = async () => (await client.call<Entry>("get", { key })).hasTtl;
    await client.call("put", { key, value: "1", ttlMs: LONG_MS });
    await client.call("put", { key, value: "2", keepTtl: true });
    await client.call("increment", { key });
    await client.call("txn", { puts: [{ key, value: "4", keepTtl: true }] });
    assert.equal(await hasTtl(), true);
    await client.call("put", { key, value: "5" });
    assert.equal(await hasTtl(), false);
    for (const keepTtl of [undefined, false]) {
      const named = keepTtl === undefined ? {} : { keepTtl };
      const version = await client.call("put", { key, value: "6", ttlMs: LONG_MS });
      await client.call("put", { key, value: "7", version, ...named });
      assert.equal(await hasTtl(), keepTtl ?? true);
      await client.call("put", { key, value: "8", ttlMs: LONG_MS });
      await client.call("txn", { checks: [{ key, value: "8" }], puts: [{ key, value: "9", ...named }] });
      assert.equal(await hasTtl(), keepTtl ?? true);
    }
    await assert.rejects(client.call("put", { key: `${key}/absent`, value: "", keepTtl: true }), { code: "NOT_FOUND" });
  },

  async "names the cause of a refusal, and does not retry it"({ client, proxy, key }) {
    await assert.rejects(client.call("put", { key: "k".repeat(4_097), value: "" }), { code: "KEY_TOO_LARGE" });
    await assert.rejects(client.call("put", { key, value: "", ttlMs: -1 }), { code: "INVALID_ARGUMENT" });
    await assert.rejects(client.call("deletePrefix", { prefix: "" }), { kind: "other", message: /prefix is empty/ });
    assert.equal(proxy.requests.length, 1, "only the first is left to the gateway");
  },

  async "lists several pages, and deletes a prefix"({ client, kv, prefix }) {
    const keys = Array.from({ length: 1_100 }, (_, i) => `${prefix}${1_000 + i}`);
    await kv.putAll(keys.map((key) => ({ key, value: "v" })));
    const rows = async (op: string, options: object) =>
      (await client.call<Entry[]>(op, { prefix, ...options })).map(({ key, value }) => key + value);
    const withValues = keys.map((key) => `${key}v`);
    assert.deepEqual(await rows("list", {}), withValues);
    assert.deepEqual(await rows("listForTxn", {}), withValues);
    assert.deepEqual(await rows("list", { reverse: true, keysOnly: true }), keys.toReversed());
    await client.call("deletePrefix", { prefix });
    assert.deepEqual(await rows("list", {}), []);
  },

  async "commits a transaction, or says which check failed"({ client, kv, prefix }) {
    const [a, b] = [`${prefix}a`, `${prefix}b\u00ff`];
    const version = await client.call("put", { key: a, value: "" });
    const checks = [{ key: a, version }, { key: a, value: "" }, { key: b }];
    const txn = { checks, gets: [a, b], deletes: [a], puts: [{ key: b, value: "\u00ff", ttlMs: LONG_MS }] };
    const { gets, versions } = await client.call<{ gets: unknown; versions: string[] }>("txn", txn);
    assert.deepEqual(gets, [{ key: a, value: "", version, hasTtl: false }, null]);
    const entries = [{ key: b, value: "\u00ff", version: versions[0], hasTtl: true }];
    assert.deepEqual(await client.call("listForTxn", { prefix }), entries);
    await assert.rejects(client.call("txn", { checks: [{ key: a }, { key: b }] }), {
      kind: "condition",
      failedCheck: 1,
    });
    await client.call("txn", { checks: [{ saved: true }] });
    await kv.put(a, "new");
    await assert.rejects(client.call("txn", { checks: [{ saved: true }] }), { kind: "condition" });
  },

  async "takes numbers from a sequence"({ client, key }) {
    assert.equal(await client.call("sequence", { key, count: 10 }), 0);
    assert.equal(await client.call("sequence", { key, count: 1 }), 10);
    await client.call("sequence", { key, count: Number.MAX_SAFE_INTEGER - 13 });
    await assert.rejects(client.call("sequence", { key, count: 3 }), { code: "SEQUENCE_EXHAUSTED", isUnknown: false });
  },

  async "asks for a stale read only when it is told to"({ client, proxy, kv, prefix, key }) {
    await kv.put(key, "v");
    const entry = await client.call<Entry>("get", { key });
    assert.deepEqual([await client.call("list", { prefix }), proxy.count(/stale=/)], [[entry], 0]);
    const fresh = proxy.requests.length;
    // A replica may lag for a moment.
    const reads = () =>
      Promise.all([client.call("get", { key, stale: true }), client.call("list", { prefix, stale: true })]);
    await eventually("a replica has the key", async () => isDeepStrictEqual(await reads(), [entry, [entry]]));
    assert.equal(proxy.count(/stale=true/), proxy.requests.length - fresh);
  },

  async "loses no update to a conflict"({ client, kv, key }) {
    await Promise.all(Array.from({ length: 12 }, () => client.call("increment", { key, timeoutMs: 120_000 })));
    assert.equal(String(await kv.get(key)), "12");
  },
};
