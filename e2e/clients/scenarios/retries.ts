import assert from "node:assert/strict";
import { BATCH_TYPE, Problem } from "@rhea/gateway";
import { freeAddresses } from "../../harness/hand-cluster.js";
import type { Fault } from "../faulty-proxy.js";
import { LONG_MS, eventually, type Scenarios } from "../scenario.js";

/** A gateway's error. `fields` replace those that a gateway would give it. */
export function problem(code: Problem["code"], fields: object = {}): { status: number; body: string } {
  const json = { ...new Problem(code, "planted").toJSON(), ...fields };
  return { status: json.status, body: JSON.stringify(json) };
}

const UNKNOWN = { status: 504, outcome: "unknown", maybeApplied: true };
const BAD_GATEWAY = { status: 502, body: "<h1>Bad Gateway</h1>" };

export const RETRY_SCENARIOS: Scenarios = {
  async "gets the first result of a write whose response was lost"({ client, proxy, kv, key }) {
    const lose = () => proxy.plan(["drop response", problem("UNAVAILABLE"), BAD_GATEWAY, "drop response"]);
    lose();
    const version = await client.call("put", { key, value: "1", absent: true });
    assert.equal(version, (await kv.getEntry(key))?.version);
    lose();
    await client.call("txn", { checks: [{ key, version }], puts: [{ key, value: "2" }] });
    lose();
    await assert.rejects(client.call("delete", { key, version }), { kind: "condition" });
    lose();
    assert.equal(await client.call("sequence", { key, count: 5 }), 0);
    lose();
    const lock = client.start("lock", { key, ttlMs: LONG_MS, waitMs: 0 });
    await lock.event(0);
    lose();
    assert.equal((await lock.cancel())?.kind, "cancelled");
    assert.equal(await client.call("holder", { key }), null);
  },

  async "increments twice only if a proxy removes the session"({ client, proxy, kv, key }) {
    for (const removesSessions of [false, true])
      for (const fault of ["drop response", "repeat"] as const) {
        proxy.removesSessions = removesSessions;
        proxy.plan([undefined, fault]);
        await kv.put(key, "0");
        await client.call("increment", { key });
        assert.equal(String(await kv.get(key)), removesSessions ? "2" : "1", fault);
      }
  },

  async "does not let a late copy of a write undo the next"({ client, proxy, kv, key }) {
    proxy.plan(["repeat later"]);
    for (const value of ["first", "second"]) await client.call("put", { key, value });
    assert.equal(String(await kv.get(key)), "second");
  },

  async "takes the time that a region asks for, and repeats a write only if none was forgotten since"(scene) {
    const { client, proxy, kv, key } = scene;
    const expired = (rememberedMs: number): Fault => {
      const { body } = problem("SESSION_EXPIRED", { ...UNKNOWN, issueAt: Date.now() + 3_600_000, rememberedMs });
      return { status: 200, headers: { "content-type": BATCH_TYPE }, body: `0 504 ${body.length}\n${body}` };
    };
    proxy.plan([expired(0)]);
    await assert.rejects(client.call("put", { key, value: "1" }), { kind: "unknown", code: "SESSION_EXPIRED" });
    assert.equal(await kv.get(key), undefined);
    proxy.plan([expired(LONG_MS)]);
    await client.call("put", { key, value: "2" });
    assert.equal(String(await kv.get(key)), "2");
    proxy.plan([expired(0)]);
    await client.start("lock", { key, ttlMs: LONG_MS }).event(0);
  },

  async "says that the outcome is unknown if any attempt may have been applied"({ client, proxy, key }) {
    // A gateway that denies the write may have got it from a proxy that had sent it to another.
    const denials = [problem("UNAVAILABLE"), problem("SERVER_BUSY")];
    for (const first of ["drop response", BAD_GATEWAY, problem("DEADLINE_EXCEEDED", UNKNOWN), ...denials] as const) {
      proxy.plan([first], problem("PERMISSION_DENIED"));
      await assert.rejects(client.call("put", { key, value: "" }), { kind: "unknown", code: "PERMISSION_DENIED" });
    }
    proxy.plan(["drop response"], problem("INVALID_ARGUMENT"));
    await assert.rejects(client.call("put", { key, value: "" }), { kind: "unknown", code: "INVALID_ARGUMENT" });
    proxy.plan([], "hang");
    await assert.rejects(client.call("put", { key, value: "", timeoutMs: 5_000 }), { kind: "unknown" });
    await assert.rejects(client.call("get", { key, timeoutMs: 100 }), { kind: "unavailable" });
  },

  async "does not take the refusal of a write's first attempt for its result"({ client, proxy, key }) {
    for (const code of ["UNAUTHENTICATED", "PERMISSION_DENIED", "BODY_TOO_LARGE", "DISK_FULL"] as const) {
      proxy.plan([], problem(code));
      await assert.rejects(client.call("put", { key, value: "" }), { kind: "unknown", code });
    }
    proxy.plan([], { status: 403, body: "<h1>Forbidden</h1>" });
    await assert.rejects(client.call("delete", { key }), { kind: "unknown", code: "UNEXPECTED_RESPONSE" });
    proxy.plan([], problem("QUOTA_EXCEEDED"));
    await assert.rejects(client.call("put", { key, value: "" }), { kind: "quota", isUnknown: true });
  },

  async "follows a gateway's verdicts, whatever the code and status"({ client, proxy, kv, key }) {
    const code = "OF_A_LATER_RELEASE";
    const put = () => client.call("put", { key, value: "1" });
    for (const [outcome, isUnknown] of Object.entries({ final: false, invalid: false, refused: true, later: true })) {
      proxy.plan([problem("UNAVAILABLE", { code, retryable: false, outcome })]);
      await assert.rejects(put(), { code, isUnknown }, outcome);
    }
    proxy.plan(["drop response"], problem("UNAVAILABLE", { code, retryable: false, outcome: "final" }));
    await assert.rejects(put(), { code, isUnknown: false });
    await kv.delete(key);
    proxy.plan([problem("INVALID_ARGUMENT", { code, retryable: true, outcome: "refused" })]);
    await put();
    assert.equal(String(await kv.get(key)), "1");
  },

  async "knows that a write was not applied if none was sent, or it is malformed"({ client, connect, key }) {
    const unconnected = connect((await freeAddresses(1)).map((address) => `http://${address}`));
    await assert.rejects(unconnected.call("put", { key, value: "", timeoutMs: 300 }), { kind: "unavailable" });
    await assert.rejects(client.call("put", { key: key.padEnd(5_000), value: "" }), {
      kind: "other",
      code: "KEY_TOO_LARGE",
    });
  },

  async "does not take another server's response for a gateway's"({ client, proxy, key }) {
    for (const status of [200, 302, 404]) {
      proxy.plan([], { status, body: "<h1>Welcome</h1>" });
      for (const op of ["get", "holder", "watch", "list"])
        await assert.rejects(client.call(op, { key }), { code: "UNEXPECTED_RESPONSE" }, `${op} after ${status}`);
    }
  },

  async "says to upgrade a cluster whose gateway takes no batches"({ client, proxy, key }) {
    proxy.plan([], problem("UNKNOWN_PATH"));
    await assert.rejects(client.call("sequence", { key, count: 1 }), { message: /upgrade the cluster/ });
  },

  async "moves on from a gateway that is down or hangs, and stays with the next"({ connect, proxy, gatewayUrl, key }) {
    proxy.plan([], "hang");
    const client = connect([`http://${(await freeAddresses(1)).join()}`, proxy.url, gatewayUrl]);
    // A short timeout shortens the wait for the hanging gateway, but a slow machine may need a longer one.
    let timeoutMs = 1_500;
    const get = () => client.call("get", { key, timeoutMs: (timeoutMs *= 2) }).catch(String);
    await eventually("a gateway answers", async () => (await get()) === null);
    const hung = proxy.requests.length;
    await client.call("put", { key, value: "" });
    assert.deepEqual([hung > 0, proxy.requests.length], [true, hung]);
  },

  async "abandons a call that is cancelled, and stays usable"({ client, proxy, key }) {
    proxy.plan([], "hang");
    const put = client.start("put", { key, value: "", timeoutMs: LONG_MS });
    await eventually("it is sent", () => proxy.pending > 0);
    assert.equal((await put.cancel())?.kind, "cancelled");
    await eventually("its connection is closed", () => proxy.pending === 0);
    proxy.plan([]);
    assert.equal(await client.call("get", { key }), null);
  },

  async "ends watches and leases when it is closed"({ connect, proxy, key }) {
    for (const [op, fields] of [
      ["watch", { key }],
      ["lock", { key, ttlMs: LONG_MS }],
    ] as const) {
      const client = connect([proxy.url]);
      const task = client.start(op, fields);
      await task.event(0);
      await client.call("close");
      assert.equal((await task.ended)?.kind, "closed");
      await assert.rejects(client.call("get", { key }), { kind: "closed" });
    }
    await eventually("the connections are closed", () => proxy.pending === 0);
  },
};
