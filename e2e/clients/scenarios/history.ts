import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { policyCallsOf } from "@rhea/proto";
import { setBoundary } from "../../harness/boundaries.js";
import type { Entry } from "../driver.js";
import { LONG_MS, eventually, type Scenarios, type Scene } from "../scenario.js";

function keepHistory({ kv, prefix }: Scene): Promise<void> {
  const rules = [{ keys: "*.percent", schema: JSON.stringify({ type: "integer", maximum: 100 }) }];
  return policyCallsOf(kv).set({ prefix, name: "flags", history: { versions: 10, maxAgeMs: LONG_MS }, rules });
}

/** A time after all writes so far, and before all later ones. It is not in UTC. */
async function instant(): Promise<string> {
  await sleep(3);
  const time = new Date(Date.now() + 3_600_000).toISOString().replace("Z", "+01:00");
  await sleep(3);
  return time;
}

export const HISTORY_SCENARIOS: Scenarios = {
  async "reads a key's versions"(scene) {
    const { client, kv, key } = scene;
    await kv.put(key, "before");
    await assert.rejects(client.call("history", { key }), { kind: "history" });
    await keepHistory(scene);
    await client.call("put", { key, value: "purged" });
    await client.call("put", { key, value: "", ttlMs: LONG_MS });
    await kv.purgeHistory([key]);
    await client.call("put", { key, value: "\u00ff" });
    await client.call("delete", { key });
    const expected = (await kv.history(key)).map(({ change, version, value, ttlMs, author, time }) => ({
      kind: change,
      version,
      value: value?.toString("latin1") ?? null,
      isOmitted: change === "put" && value === undefined,
      ttlMs: ttlMs ?? 0,
      author: author ?? "",
      timeMs: time?.getTime() ?? null,
    }));
    const values = expected.map(({ value }) => value);
    assert.deepEqual(values, [null, "\u00ff", "", null, null]);
    assert.deepEqual(await client.call("history", { key }), expected);
  },

  async "reads a key and a prefix as of a time"(scene) {
    const { client, kv, prefix } = scene;
    await keepHistory(scene);
    const keys = Array.from({ length: 1_100 }, (_, at) => `${prefix}${1_000 + at}`);
    const [key, before] = [keys[0], await instant()];
    await kv.putAll(keys.map((each) => ({ key: each, value: "old" })));
    const at = await instant();
    await client.call("deletePrefix", { prefix });
    const expected = keys.map((each) => ({ key: each, value: "old", version: "", hasTtl: false }));
    assert.deepEqual(await client.call("getAt", { key, at }), expected[0]);
    // Concurrent calls travel in a batch.
    const read = await Promise.all(keys.slice(0, 20).map((each) => client.call<Entry>("getAt", { key: each, at })));
    assert.deepEqual(read, expected.slice(0, 20));
    assert.equal(await client.call("getAt", { key, at: before }), null);
    assert.deepEqual(await client.call("listAt", { prefix, at }), expected);
    await assert.rejects(client.call("getAt", { key, at: "2020-01-01T00:00:00Z" }), { kind: "history" });
    await assert.rejects(client.call("listAt", { prefix, at: "2020-01-01T00:00:00Z" }), { kind: "history" });
  },

  async "knows that a value that a rule refuses was not written, unless an earlier attempt was lost"(scene) {
    const { client, proxy, kv, prefix } = scene;
    await keepHistory(scene);
    const bad = { key: `${prefix}a.percent`, value: "1000" };
    const refusal = { kind: "policy", code: "POLICY_VIOLATION" };
    // On a busy machine, the gateway's first attempt can time out, which rightly leaves the outcome unknown.
    await eventually("both refusals are certain", async () => {
      const refused = [client.call("put", bad), client.call("txn", { puts: [bad] })];
      await Promise.all([
        ...refused.map((call) => assert.rejects(call, refusal)),
        client.call("put", { key: `${prefix}b.percent`, value: "100" }),
      ]);
      const errors = await Promise.all(refused.map((call) => call.catch((error: unknown) => error)));
      return errors.every((error) => (error as { isUnknown?: boolean }).isUnknown === false);
    });
    assert.equal(await kv.get(bad.key), undefined);
    proxy.plan(["drop response"]);
    await assert.rejects(client.call("put", bad), { code: "POLICY_VIOLATION", isUnknown: true });
  },

  async "says that a part of a prefix was deleted if a region refuses the rest"({ client, kv, prefix }) {
    await policyCallsOf(kv).set({ prefix, name: "declared", protectedKeys: ["z"] });
    await setBoundary(kv.admin, `${prefix}m`, true);
    await kv.put(`${prefix}a`, "");
    const message = /a part of the write was applied: POLICY_VIOLATION.*only a part was deleted/;
    await assert.rejects(client.call("deletePrefix", { prefix }), { kind: "policy", isUnknown: true, message });
    assert.equal(await kv.get(`${prefix}a`), undefined);
  },
};
