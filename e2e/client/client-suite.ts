/** The client's conformance suite, which every backend must pass. */
import assert from "node:assert/strict";
import { RheaError, type Entry, type RheaClient, type Watch, type WatchEvent } from "@rhea/client";
import type { Clock, Scheduler } from "@rhea/common";
import { polling } from "@rhea/testkit";

/** A running cluster. */
export interface Backend {
  /** Two clients with sessions of their own. */
  readonly clients: readonly [RheaClient, RheaClient];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Waits for work, and lets time pass for it where that is virtual. */
  run<T>(work: Promise<T>): Promise<T>;
  /** Stops the cluster. The clients are closed by then. */
  close(): Promise<void>;
}

/** What a case works with. There are no keys at its start; sequences and locks are as earlier cases left them. */
interface Scene {
  readonly kv: RheaClient;
  readonly other: RheaClient;
  readonly clock: Clock;
  /** Tries until it gets something. */
  readonly until: ReturnType<typeof polling>;
}

/** Three regions. */
const BOUNDARIES = ["g", "p"];
const ALPHABET = Array.from("abcdefghijklmnopqrstuvwxyz");
const MIB = 1 << 20;

const text = (value: Buffer | undefined): string | undefined => value?.toString();
const keysOf = (entries: readonly Entry[]): string => entries.map(({ key }) => key).join("");
const fill = (kv: RheaClient) => kv.putAll(ALPHABET.map((key) => ({ key, value: key.toUpperCase() })));

/** The next events, as `kind key value previous`, by key: only those of one key have an order. */
async function take(watch: Watch, count: number): Promise<string[]> {
  const [events, all] = [watch[Symbol.asyncIterator](), [] as WatchEvent[]];
  while (all.length < count) all.push((await events.next()).value as WatchEvent);
  return all
    .sort((a, b) => a.key.compare(b.key))
    .map(({ kind, key, value, previous }) => [kind, key, value ?? "-", previous ?? "-"].join(" "));
}

/** `open` starts a cluster whose regions meet at `boundaries`; all cases share it. */
export function describeClient(name: string, open: (boundaries: readonly string[]) => Promise<Backend>): void {
  describe(`the client on ${name}`, function () {
    this.timeout(120_000);
    let backend: Backend | undefined;

    before(async () => (backend = await open(BOUNDARIES)));
    after(async () => {
      for (const client of backend?.clients ?? []) await backend?.run(client.close());
      await backend?.close();
    });

    const test = (title: string, body: (scene: Scene) => Promise<void>): void => {
      it(title, async () => {
        assert.ok(backend !== undefined);
        const { clients, clock, scheduler } = backend;
        const [kv, other] = clients;
        await backend.run(kv.deleteRange({ all: true }));
        await backend.run(body({ kv, other, clock, until: polling(scheduler, 30_000) }));
      });
    };

    test("shows one client's writes and deletes to the other at once", async ({ kv, other }) => {
      await kv.put("user/1", "Ada");
      assert.equal(text(await other.get("user/1")), "Ada");
      assert.equal(await other.containsKey("user/1"), true);
      await other.delete("user/1");
      assert.equal(await kv.get("user/1"), undefined);
      assert.equal(await kv.containsKey("user/1"), false);
    });

    test("appends with a comma, and deletes on conditions", async ({ kv, other }) => {
      await kv.merge("a", "aa");
      await other.merge("a", "bb");
      assert.equal(await kv.compareAndPutAll([{ key: "a", expect: "aa", delete: true }]), false);
      assert.equal(await kv.compareAndPutAll([{ key: "a", expect: "aa,bb", delete: true }]), true);
      assert.equal(await other.get("a"), undefined);
    });

    test("lets a key expire, not early and on every replica", async ({ kv, other, clock, until }) => {
      const beganMs = clock.monotonicMs();
      await kv.put("a", "1", { ttlMs: 300 });
      await kv.put("b", "2", { ttlMs: 3_600_000 });
      await until("it expires", async () => (await other.get("a", { readFrom: "any" })) === undefined || undefined);
      assert.ok(clock.monotonicMs() - beganMs >= 299);
      for (let i = 0; i < 3; i++) assert.equal(keysOf(await kv.scan({ readFrom: "any" })), "b");
      assert.ok(((await other.ttl("b")) ?? 0) > 3_000_000);
    });

    test("hands a lock to who waits for it, with a higher token", async ({ kv, other }) => {
      const [mine, theirs] = [kv.lock("job", { leaseMs: 60_000 }), other.lock("job", { leaseMs: 60_000 })];
      await mine.lock({ context: "me" });
      assert.equal(await theirs.tryLock(), false);
      assert.equal(text(theirs.owner?.context), "me");
      await assert.rejects(theirs.unlock(), { code: "INVALID_LOCK_ACQUIRER" });
      await Promise.all([theirs.lock({ timeoutMs: 30_000 }), mine.unlock()]);
      assert.ok(theirs.fencingToken > mine.fencingToken);
      await theirs.unlock();
    });

    test("shows a watch each change of its keys, with what it replaced, and no other", async ({ kv, other }) => {
      await kv.put("h", "old");
      const watch = await other.watch({ range: { start: "f", end: "q" }, previous: true });
      await kv.putAll(["e", "f", "h", "p", "q"].map((key) => ({ key, value: "1" })));
      await kv.merge("f", "2");
      await kv.putIfAbsent("f", "no");
      await kv.deleteRange("g", "z");
      await kv.put("f", "3", { ttlMs: 50 });
      assert.deepEqual(await take(watch, 8), [
        ...["put f 1 -", "put f 1,2 1", "put f 3 1,2", "expire f - 3"],
        ...["put h 1 old", "delete h - 1", "put p 1 -", "delete p - 1"],
      ]);
      watch.close();
    });

    test("resumes a watch in another client, in the midst of one write", async ({ kv, other }) => {
      const first = await kv.watch({ prefix: "" });
      await fill(kv);
      const before = await take(first, 3);
      first.close();
      await kv.delete("z");
      const second = await other.watch({ from: first.position });
      const expected = [...ALPHABET.map((key) => `put ${key} ${key.toUpperCase()} -`), "delete z - -"];
      assert.deepEqual([...before, ...(await take(second, 24))].sort(), expected.sort());
      second.close();
    });

    test("gives each watcher the largest value, in a buffer of its own", async ({ kv }) => {
      const watches = [await kv.watch({ key: "w" }), await kv.watch({ key: "w" })];
      for (const value of [Buffer.from("1"), Buffer.alloc(6 * MIB, "value")]) {
        await kv.put("w", value);
        for (const watch of watches) {
          const event = (await watch[Symbol.asyncIterator]().next()).value as WatchEvent;
          assert.ok(event.value?.equals(value));
          event.value?.fill(0);
        }
      }
      for (const watch of watches) watch.close();
    });

    test("ends a waiting watch quietly when it is closed, and with an error by its signal", async ({ kv }) => {
      const stop = new AbortController();
      const [closed, aborted] = [await kv.watch({ key: "a" }), await kv.watch({ key: "a", signal: stop.signal })];
      const [ended, failed] = [closed[Symbol.asyncIterator]().next(), take(aborted, 1)];
      closed.close();
      stop.abort();
      await assert.rejects(failed, { code: "CANCELLED" });
      assert.equal((await ended).done, true);
    });

    test("tells an empty value from none", async ({ kv }) => {
      await kv.put("a", "");
      assert.equal(text(await kv.get("a")), "");
      assert.equal(await kv.compareAndPut("a", undefined, "1"), false);
      assert.equal(await kv.compareAndPut("b", "", "1"), false);
    });

    test("writes on conditions", async ({ kv }) => {
      assert.equal(await kv.putIfAbsent("a", "1"), undefined);
      assert.equal(text(await kv.putIfAbsent("a", "2")), "1");
      assert.equal(text(await kv.getAndPut("a", "3")), "1");
      assert.equal(await kv.compareAndPut("a", "1", "x"), false);
      assert.equal(await kv.compareAndPut("a", "3", "4"), true);
      assert.equal(await kv.compareAndPut("new", undefined, "1"), true);
      assert.equal(await kv.compareAndPutAll([{ key: "a", expect: "4", delete: true }]), true);
      assert.equal(await kv.get("a"), undefined);
    });

    test("lets one of many win a race for a key", async ({ kv, other }) => {
      const won = await Promise.all(
        ALPHABET.map((name, i) => (i % 2 ? kv : other).compareAndPut("k", undefined, name)),
      );
      assert.deepEqual(
        ALPHABET.filter((_, i) => won[i]),
        [text(await kv.get("k"))],
      );
    });

    test("counts sequences apart from keys, and starts them anew", async ({ kv, other }) => {
      assert.deepEqual(await kv.getSequence("seq", 10), { start: 0, end: 10 });
      assert.equal(await kv.get("seq"), undefined);
      await kv.deleteRange({ all: true });
      assert.deepEqual(await other.getSequence("seq"), { start: 10, end: 11 });
      assert.equal(await kv.getLatestSequence("seq"), 11);
      await kv.resetSequence("seq");
      assert.equal(await other.getLatestSequence("seq"), 0);
    });

    test("gives each number of a sequence out once", async ({ kv, other }) => {
      const blocks = await Promise.all(Array.from({ length: 500 }, (_, i) => (i % 2 ? kv : other).getSequence("ids")));
      assert.deepEqual(
        blocks.map(({ start }) => start).sort((a, b) => a - b),
        [...blocks.keys()],
      );
    });

    test("writes, reads and deletes lists and ranges over regions", async ({ kv, other }) => {
      await fill(kv);
      const values = await other.multiGet(["z", "missing", "a", "g", "a"]);
      assert.deepEqual(values.map(text), ["Z", undefined, "A", "G", "A"]);
      await kv.deleteAll(["a", "h", "z"]);
      await kv.deleteRange("e", "t");
      assert.equal(keysOf(await other.scan()), "bcdtuvwxy");
    });

    test("compares and puts all in one region or several", async ({ kv }) => {
      const pair = (expect: string | undefined, update: string) => ["a", "b"].map((key) => ({ key, expect, update }));
      assert.equal(await kv.compareAndPutAll(pair(undefined, "1")), true);
      assert.equal(await kv.compareAndPutAll([...pair("1", "2"), { key: "c", expect: "0", update: "2" }]), false);
      const across = [...pair("1", "3"), { key: "x", update: "3" }];
      assert.equal(await kv.compareAndPutAll([...across, { key: "y", expect: "0", update: "3" }]), false);
      assert.deepEqual((await kv.multiGet(["a", "b", "x"])).map(text), ["1", "1", undefined]);
      assert.equal(await kv.compareAndPutAll(across, { perRegion: true }), true);
      assert.deepEqual((await kv.multiGet(["a", "b", "x"])).map(text), ["3", "3", "3"]);
      assert.equal(await kv.compareAndPutAll([...pair("3", "4"), { key: "x", expect: "3", delete: true }]), true);
      assert.deepEqual((await kv.multiGet(["a", "b", "x"])).map(text), ["4", "4", undefined]);
    });

    test("commits a transaction across regions, or nothing of it", async ({ kv, other }) => {
      await kv.atomic().put("a", "1").put("b", "").put("z", "1").commit();
      const watch = await other.watch({ key: "a" });
      const failed = await kv.atomic().put("a", "lost").check("z", undefined).get("a").commit();
      assert.deepEqual(failed, { ok: false, values: [], failedCheck: { index: 0, key: Buffer.from("z") } });
      const swap = kv.atomic().check("a", "1").put("a", "2", { ttlMs: 600_000 }).delete("z");
      const { ok, values } = await swap.get("z").get("b").get("c").commit();
      assert.deepEqual([ok, ...values.map(text)], [true, "1", "", undefined]);
      assert.deepEqual((await other.atomic().get("a").get("z").commit()).values.map(text), ["2", undefined]);
      assert.ok((await kv.ttl("a"))! <= 600_000);
      for await (const event of watch) {
        assert.equal("value" in event && text(event.value), "2");
        break;
      }
    });

    test("writes on the condition of a version or a lock", async ({ kv, other }) => {
      await kv.put("a", "1", { version: null });
      const { version } = (await other.getEntry("a"))!;
      const lock = kv.lock("guard", { leaseMs: 60_000 });
      await lock.lock();
      const guarded = kv.atomic().check("a", { version }).checkLock(lock).put("z", "1");
      assert.equal((await guarded.commit()).ok, true);
      await lock.unlock();
      assert.equal((await guarded.commit()).failedCheck?.index, 1);
      await kv.put("a", "1", { version });
      await assert.rejects(other.delete("a", { version }), { code: "CONDITION_FAILED" });
    });

    test("refuses a transaction beyond its limits, wherever its keys lie", async ({ kv }) => {
      const many = kv.atomic();
      for (let i = 0; i < 1_024; i++)
        many.check(`${i % 8 ? "a" : "z"}${i}`, undefined).put(`${i % 8 ? "a" : "z"}${i}`, "1");
      assert.equal((await many.commit()).ok, true);
      await assert.rejects(many.get("b").commit(), { code: "BATCH_TOO_LARGE", message: /1025 keys/ });
      const large = Buffer.alloc(MIB / 2 + 1);
      await kv.atomic().put("a", large).put("b", large).put("z", large).commit();
      for (const [read, written] of [
        ["b", "c"],
        ["b", "y"],
        ["z", "c"],
      ] as const)
        await assert.rejects(kv.atomic().get("a").get(read).put(written, "1").commit(), { code: "BATCH_TOO_LARGE" });
      assert.deepEqual(await kv.multiGet(["c", "y"]), [undefined, undefined]);
    });

    test("scans over regions both ways, with limits, pages and without values", async ({ kv }) => {
      await fill(kv);
      assert.equal(keysOf(await kv.scan({ start: "e", end: "r" })), "efghijklmnopq");
      assert.equal(keysOf(await kv.reverseScan({ end: "r", limit: 4 })), "qpon");
      const bare = await kv.scan({ start: "f", limit: 2, returnValue: false });
      assert.deepEqual(bare, [{ key: Buffer.from("f") }, { key: Buffer.from("g") }]);
      let values = "";
      for await (const { value } of kv.iterator({ bufSize: 4 })) values += value.toString();
      assert.equal(values, ALPHABET.join("").toUpperCase());
    });

    test("orders keys by their bytes", async ({ kv }) => {
      const keys = ["00", "0000", "67", "6700", "7f", "80", "ff", "ffff"];
      await kv.putAll(keys.toReversed().map((key) => ({ key: Buffer.from(key, "hex"), value: "" })));
      assert.deepEqual(
        (await kv.scan()).map(({ key }) => key.toString("hex")),
        keys,
      );
    });

    test("keeps the order of a batch on one key", async ({ kv }) => {
      const results = await kv.batch([
        { type: "put", key: "a", value: "1" },
        { type: "getAndPut", key: "a", value: "2" },
        { type: "get", key: "a" },
        { type: "containsKey", key: "x" },
      ]);
      const expected = [undefined, Buffer.from("1"), Buffer.from("2"), false];
      assert.deepEqual(
        results,
        expected.map((value) => ({ status: "fulfilled", value })),
      );
    });

    test("shares no buffer with its caller", async ({ kv, other }) => {
      for (const bytes of [1, 100_000]) {
        const value = Buffer.alloc(bytes, "1");
        const writing = kv.put("a", value);
        value.fill("2");
        await writing;
        (await kv.get("a"))?.fill("3");
        (await kv.scan())[0]?.value.fill("4");
        for (const client of [kv, other]) assert.ok(Buffer.alloc(bytes, "1").equals((await client.get("a"))!));
      }
    });

    test("executes a procedure atomically, or changes nothing", async ({ kv, other }) => {
      const move = { name: "move", version: 1, keys: ["a", "b"], args: "3" };
      await kv.put("a", "20");
      const moves = await Promise.allSettled(Array.from({ length: 8 }, (_, i) => (i % 2 ? kv : other).execute(move)));
      const told = moves.map((one) => (one.status === "fulfilled" ? one.value : (one.reason as RheaError).message));
      const lack = "procedure move@1: a lacks 1";
      assert.deepEqual(told.sort(), ["11", "14", "17", "2", "5", "8", lack, lack]);
      await assert.rejects(kv.execute({ ...move, version: 2 }), { code: "PROCEDURE_NOT_FOUND" });
      await assert.rejects(kv.execute({ ...move, keys: ["a", "z"] }), { message: lack });
      assert.equal(await kv.execute({ ...move, keys: ["b", "z"] }), "15");
      assert.deepEqual((await other.multiGet(["a", "b", "z"])).map(text), ["2", "15", "3"]);
    });

    test("carries the largest value, and refuses a larger one", async ({ kv, other }) => {
      const value = Buffer.alloc(6 * MIB, "value");
      await kv.put("a", value);
      assert.ok(value.equals((await other.get("a"))!));
      await assert.rejects(kv.put("a", Buffer.alloc(6 * MIB + 1)), (error) => {
        return error instanceof RheaError && error.code === "VALUE_TOO_LARGE";
      });
    });

    test("shows a write to reads without a quorum in the end", async ({ kv, other, until }) => {
      await kv.put("stale", "1");
      assert.equal(text(await until("a replica has it", () => other.get("stale", { readOnlySafe: false }))), "1");
    });

    test("sends nothing of a call that was cancelled before", async ({ kv }) => {
      await assert.rejects(kv.put("a", "1", { signal: AbortSignal.abort() }), { code: "CANCELLED" });
      assert.equal(await kv.get("a"), undefined);
    });
  });
}
