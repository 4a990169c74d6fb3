/** Single cases of history and rules on real stores, in virtual time. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import type { RheaError } from "@rhea/common";
import { APPLIER, IDEMPOTENCY, POLICY_LIMITS, inventoryKey, policyCallsOf, type KeyPolicyInit } from "@rhea/proto";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { splitAt } from "../merges/merge-context.js";
import { destroy, pass, reports, run, start } from "../standby/scenario-steps.js";
import { SKEW_MS, contextOf, rowsOf, startWorld } from "./testing/one-store.js";

const HISTORY = { versions: 10, maxAgeMs: 3_600_000 };
const PERCENT = { keys: "*.percent", schema: JSON.stringify({ type: "integer", maximum: 100 }) };
const [REFUSED, UNKNOWN] = [{ code: "POLICY_VIOLATION" }, { code: "HISTORY_UNAVAILABLE" }];

describe("policies in a simulated cluster @slow", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("refuse a bad value from every kind of write, also in another region, and write nothing of it", async () => {
    const { kv, finish, set } = await startWorld({ rules: [PERCENT] });
    for (const [key, other] of [
      ["t/a.percent", "t/z"],
      ["t/z.percent", "t/a"],
    ] as const) {
      const writes = [
        () => kv.put(key, "1000"),
        () => kv.putIfAbsent(key, "1000"),
        () => kv.getAndPut(key, "1000"),
        () => kv.compareAndPut(key, undefined, "1000"),
        () => kv.putAll([{ key, value: "1000" }]),
        () => kv.compareAndPutAll([key, other].map((name) => ({ key: name, expect: undefined, update: "1000" }))),
        () => kv.atomic().put(other, "1").put(key, "1000").commit(),
        () => kv.merge(key, "1"),
        () => kv.execute({ name: "set", version: 1, keys: [key, other], args: "1" }),
      ];
      for (const write of writes)
        await assert.rejects(finish<unknown>(write()), { ...REFUSED, message: /"\*\.percent"/ });
      await assert.rejects(finish(kv.atomic().put(other, "1").put(key, "1000").commit()), ({ details }: RheaError) =>
        /^key .* by rule "\*\.percent" of RheaData \S+$/.test(details.brokenRule ?? ""),
      );
    }
    assert.deepEqual(await finish(kv.scan({ prefix: "t/" })), []);
    const packed = await finish(
      Promise.allSettled(["1", "101", "3"].map((value) => kv.put(`t/${value}.percent`, value))),
    );
    assert.deepEqual(
      packed.map(({ status }) => status),
      ["fulfilled", "rejected", "fulfilled"],
    );
    await finish(kv.atomic().get("t/1.percent").delete("t/3.percent").put("t/z", "text").commit());
    await assert.rejects(set({ rules: [{ keys: "*", schema: '{"$ref":"#"}' }] }), { code: "INVALID_ARGUMENT" });
    await set({});
    await finish(kv.put("t/z.percent", "1000"));
  });

  it("let only their own applier write a protected key, and name it as the author", async () => {
    const { kv, finish } = await startWorld({ protectedKeys: ["a"], history: HISTORY });
    const writes = [
      () => kv.put("t/a", "1"),
      () => kv.delete("t/a"),
      () => kv.deleteAll(["t/a"]),
      () => kv.deleteRange({ start: "t/", end: "t/b" }),
      () => kv.atomic().delete("t/a").put("t/z", "1").commit(),
    ];
    for (const write of writes) await assert.rejects(finish<unknown>(write()), { ...REFUSED, message: /Reject/ });
    const applyAs = (name: string) =>
      kv
        .atomic()
        .put(inventoryKey({ prefix: "t/", name }), "{}")
        .put("t/a", "1")
        .put("t/z", "1")
        .commit({ [APPLIER]: "RheaData flags" } as object);
    await assert.rejects(finish(applyAs("another")), REFUSED);
    await finish(applyAs("flags"));
    const [[a], [z]] = await finish(Promise.all([kv.history("t/a"), kv.history("t/z")]));
    assert.deepEqual([a?.author, a?.time], ["RheaData flags (anonymous)", z?.time]);
  });

  it("tell whether all regions have the policy, and bound how many overlap", async () => {
    const { kv, finish, set } = await startWorld({ history: HISTORY });
    const has = (policy: KeyPolicyInit) => finish(policyCallsOf(kv).has({ prefix: "t/", name: "flags", ...policy }));
    assert.deepEqual(
      [await has({ history: HISTORY }), await has({}), await has({ name: "other" })],
      [true, false, true],
    );
    assert.equal(await has({ history: HISTORY, rules: [PERCENT] }), false);
    for (let at = 1; at < POLICY_LIMITS.overlapping; at++)
      await set({ prefix: "t/x/", name: `n${at}`, history: HISTORY });
    await assert.rejects(set({ prefix: "t", history: HISTORY }), { message: /16 other RheaData/ });
  });

  it("bound the memory that one team's policies take, and still let it shrink them", async () => {
    const { set } = await startWorld({});
    const protectedKeys = Array.from({ length: 1_000 }, (_, at) => String(at).padEnd(240));
    for (let at = 0; at < 8; at++) await set({ prefix: `t/a${at}/`, protectedKeys });
    await assert.rejects(set({ prefix: "t/b/", protectedKeys }), { message: /first path segment/ });
    await set({ prefix: "s/", protectedKeys });
    await set({ prefix: "t/a0/" });
    await set({ prefix: "t/b/", protectedKeys });
  });

  it("hide versions after their age, remove them without a write, and never report the key as absent", async () => {
    const { cluster, kv, finish, set, wait, mark, values } = await startWorld({
      history: { ...HISTORY, maxAgeMs: 60_000 },
    });
    await finish(kv.put("t/a", "1"));
    const existed = await mark();
    await finish(kv.delete("t/a"));
    assert.deepEqual([await values("t/a"), String(await finish(kv.getAt("t/a", existed)))], [[undefined, "1"], "1"]);
    await wait(80_000);
    assert.deepEqual(await rowsOf(cluster), []);
    await set({ history: HISTORY });
    await assert.rejects(finish(kv.getAt("t/a", existed)), UNKNOWN);
    await assert.rejects(finish(kv.planRollback({ prefix: "t/", at: existed })), UNKNOWN);
  });

  it("know nothing of the time while they were off, and keep the versions from before", async () => {
    const { kv, finish, set, mark, values } = await startWorld({ history: HISTORY });
    await finish(kv.put("t/a", "1"));
    await finish(kv.put("t/a", "2"));
    await set({});
    const off = await mark();
    await finish(kv.put("t/a", "3"));
    await assert.rejects(finish(kv.history("t/b")), UNKNOWN);
    await set({ history: HISTORY });
    await assert.rejects(finish(kv.getAt("t/a", off)), UNKNOWN);
    await assert.rejects(finish(kv.planRollback({ key: "t/a" })), UNKNOWN);
    const on = await mark();
    await finish(kv.put("t/a", "4"));
    assert.deepEqual(await values("t/a"), ["4", "3", undefined, "1"]);
    assert.equal(String(await finish(kv.getAt("t/a", on))), "3");
    await assert.rejects(finish(kv.getAt("t/a", new Date(on.getTime() + 600_000))), { message: /in the future/ });
  });

  it("roll a key back to its last different value with its TTL, unless somebody has written since", async () => {
    const { kv, finish, mark } = await startWorld({ history: HISTORY });
    const empty = await mark();
    await finish(kv.put("t/a", "good", { ttlMs: 600_000 }));
    for (const value of ["bad", "bad"]) await finish(kv.put("t/a", value));
    const stale = [
      await finish(kv.planRollback({ key: "t/a" })),
      await finish(kv.planRollback({ prefix: "t/", at: empty })),
    ];
    await finish(kv.put("t/a", "bad"));
    for (const plan of stale) await assert.rejects(finish(plan.commit()), { code: "CONDITION_FAILED" });
    await finish((await finish(kv.planRollback({ key: "t/a" }))).commit());
    const entry = await finish(kv.getEntry("t/a"));
    assert.ok(String(entry?.value) === "good" && entry!.ttlMs! > 590_000);
    await finish(kv.purgeHistory(["t/a"]));
    await assert.rejects(finish(kv.planRollback({ key: "t/a" })), { ...UNKNOWN, message: /purged/ });
  });

  it("roll back a TTL that was added, and bring back a key whose TTL is from before the history", async () => {
    const { kv, finish, set, mark, wait } = await startWorld({});
    for (const key of ["t/expired", "t/renewed"]) await finish(kv.put(key, "v", { ttlMs: 60_000 }));
    await set({ history: HISTORY });
    await finish(kv.put("t/put", "v"));
    const at = await mark();
    await finish(kv.put("t/put", "v", { ttlMs: 900_000 }));
    await finish(kv.put("t/raised", "v", { ttlMs: 20_000 }));
    await finish(kv.renew("t/raised", { ttlMs: 600_000 }));
    await finish(kv.delete("t/raised"));
    for (let round = 0; round < 5; round++) {
      await finish(kv.renew("t/renewed", { ttlMs: 60_000 }));
      await wait(40_000);
    }
    await wait(40_000);
    const ttlsOf = async (request: Parameters<typeof kv.planRollback>[0]) =>
      (await finish(kv.planRollback(request))).changes.map(({ key, after, ttlMs }) => [
        `${String(key)}=${String(after)}`,
        ttlMs && Math.round(ttlMs / 60_000),
      ]);
    assert.deepEqual(await ttlsOf({ key: "t/raised" }), [["t/raised=v", 10]]);
    assert.deepEqual(await ttlsOf({ key: "t/put" }), [["t/put=v", undefined]]);
    assert.deepEqual(await ttlsOf({ prefix: "t/", at }), [
      ["t/expired=v", 1],
      ["t/put=v", undefined],
      ["t/renewed=v", 1],
    ]);
  });

  it("do not delete a key that was created while they were off", async () => {
    const { kv, finish, set, mark } = await startWorld({ history: HISTORY });
    await finish(kv.put("t/z", "1"));
    // It is aborted after its prepare has left an empty row.
    await finish(kv.atomic().check("t/z", { version: null }).put("t/a", "x").commit());
    await set({});
    await mark();
    for (const value of ["good", "bad"]) await finish(kv.put("t/a", value));
    await set({ history: HISTORY });
    await assert.rejects(finish(kv.planRollback({ key: "t/a" })), UNKNOWN);
  });

  it("do not take a key for absent because a wrong clock has dated it in the future", async () => {
    const { cluster, kv, finish, mark, wait } = await startWorld({ history: HISTORY });
    const { clock } = contextOf(cluster).env;
    const wallMs = clock.wallMs.bind(clock);
    const fast = mock.method(clock, "wallMs", () => wallMs() + 1_200_000);
    await finish(kv.put("t/a", "1"));
    fast.mock.restore();
    const at = await mark();
    await assert.rejects(finish(kv.getAt("t/a", at)), { ...UNKNOWN, message: /wrong clock/ });
    await finish(kv.put("t/a", "2"));
    await wait(1_300_000);
    await assert.rejects(finish(kv.getAt("t/a", at)), UNKNOWN);
    assert.equal(String(await finish(kv.getAt("t/a", await mark()))), "2");
  });

  it("bound what one entry of small puts rewrites", async () => {
    const { cluster, kv, finish } = await startWorld({ history: { ...HISTORY, versions: 100 } });
    await finish(kv.put("t/a", "x".repeat(900_000)));
    await finish(kv.put("t/b", "x".repeat(900_000)));
    const put = mock.method(contextOf(cluster).overlay, "put");
    const bytesByTime = new Map<number, number>();
    const write = Object.getPrototypeOf(contextOf(cluster).overlay) as { put(key: string, value?: Buffer): void };
    put.mock.mockImplementation(function (this: object, key: string, value?: Buffer) {
      const { nowMs } = cluster.queue;
      bytesByTime.set(nowMs, (bytesByTime.get(nowMs) ?? 0) + (value?.length ?? 0));
      write.put.call(this, key, value);
    });
    await finish(Promise.all(Array.from({ length: 48 }, (_, at) => kv.put(at % 2 ? "t/a" : "t/b", ""))));
    put.mock.restore();
    assert.ok(Math.max(...bytesByTime.values()) < 20 << 20);
  });

  it("do not let a watch replay a purged value, and leave later watches alone", async () => {
    const { kv, finish } = await startWorld({ history: HISTORY });
    const position = async () => (await finish(kv.scanPage({ prefix: "t/", forWatch: true }))).position;
    const early = await position();
    for (const value of ["secret", "fresh"]) await finish(kv.put("t/a", value));
    const late = await position();
    await finish(kv.purgeHistory(["t/a"]));
    await finish(kv.put("t/a", "next"));
    const first = async (from: string | undefined) => {
      for await (const event of await kv.watch({ prefix: "t/", from }))
        if (event.kind === "put") return String(event.value);
      return undefined;
    };
    await assert.rejects(finish(first(early)), { code: "COMPACTED" });
    assert.equal(await finish(first(late)), "next");
  });

  it("keep the last replaced value whatever its size, and older ones within a limit", async () => {
    const { kv, finish, values } = await startWorld({ history: HISTORY });
    for (const [at, bytes] of [10, 600_000, 600_000, 10].entries()) await finish(kv.put("t/a", `${at}`.repeat(bytes)));
    assert.deepEqual(
      (await values("t/a")).map((value) => value?.length),
      [10, 600_000, undefined, undefined],
    );
    for (const letter of "xy") await finish(kv.put("t/b", letter.repeat(6 << 20)));
    assert.deepEqual(
      (await values("t/b")).map((value) => value?.length),
      [6 << 20, 6 << 20],
    );
  });

  it("record a large range deletion in several entries, and spend none on a range without history", async () => {
    const { cluster, kv, finish, set, mark, values } = await startWorld({});
    const count = 2 * POLICY_LIMITS.deletedAtOnce.keys + 1;
    const fill = (prefix: string) =>
      finish(kv.putAll(Array.from({ length: count }, (_, at) => ({ key: `${prefix}${at}`, value: "1" }))));
    const revisionsOf = async (prefix: string) => {
      const region = contextOf(cluster).ranges.find(prefix)!;
      const before = region.revision;
      await finish(kv.deleteRange({ prefix }));
      assert.deepEqual(await finish(kv.scan({ prefix })), []);
      return region.revision - before;
    };
    for (const prefix of ["t/a/kept/", "t/b/plain/"]) await fill(prefix);
    for (const prefix of ["t/a/kept/", "t/b/kept/"]) await set({ prefix, history: HISTORY });
    const full = await mark();
    assert.deepEqual([await revisionsOf("t/a/"), await revisionsOf("t/b/")], [3, 1]);
    assert.deepEqual(await values("t/a/kept/999"), [undefined, "1"]);
    assert.equal((await finish(Array.fromAsync(kv.scanAt(full, { prefix: "t/a/kept/" })))).length, count);
    await assert.rejects(finish(kv.planRollback({ prefix: "t/a/kept/", at: full })), { code: "BATCH_TOO_LARGE" });
  });

  it("answer the repeat of a large range deletion by its idempotency key, and delete no later key", async () => {
    const { kv, finish, set } = await startWorld({});
    const keys = Array.from({ length: POLICY_LIMITS.deletedAtOnce.keys + 1 }, (_, at) => `t/a/${at}`);
    await finish(kv.putAll(keys.map((key) => ({ key, value: "1" }))));
    await set({ prefix: "t/a/", history: HISTORY });
    const key = { id: Buffer.alloc(16, 1), issuedAt: 1, fingerprint: Buffer.alloc(8, 1) };
    const remove = () => finish(kv.deleteRange({ prefix: "t/a/" }, { [IDEMPOTENCY]: key } as object));
    await remove();
    await finish(kv.put("t/a/0", "later"));
    await remove();
    assert.equal((await finish(kv.scan({ prefix: "t/a/" }))).length, 1);
  });

  it("hold on a promoted standby, whose regions differ from the primary's", async () => {
    const { a, b, follow } = await start();
    const policy = { prefix: "t/", name: "flags", history: HISTORY, rules: [PERCENT] };
    await run(a, policyCallsOf(a.client).set(policy));
    await run(a, a.client.put("t/z.percent", "1"));
    await follow();
    assert.ok(await splitAt(b, "t/m"));
    await pass(a, SKEW_MS);
    const first = (await run(a, a.client.history("t/z.percent")))[0]!.time!;
    await run(a, a.client.put("t/z.percent", "2"));
    await pass(a, SKEW_MS);
    a.agents.stop();
    await pass(a, SKEW_MS);
    await run(a, a.client.put("t/lost", "1"));
    const lost = (await run(a, a.client.history("t/lost")))[0]!.time!;
    destroy(a);
    await pass(b, SKEW_MS);
    b.agents.restart({ isStandby: false, failoverFromEpoch: 1 });
    await reports(b, "Serving");
    assert.ok(await run(b, policyCallsOf(b.client).has(policy)));
    await assert.rejects(run(b, b.client.getAt("t/lost", lost)), { ...UNKNOWN, message: /failover has lost/ });
    await assert.rejects(run(b, b.client.put("t/z.percent", "1000")), REFUSED);
    await run(b, (await run(b, b.client.planRollback({ prefix: "t/", at: first }))).commit());
    const versions = await run(b, b.client.history("t/z.percent"));
    assert.deepEqual(
      versions.map(({ value }) => String(value)),
      ["1", "2", "1"],
    );
  });
});
