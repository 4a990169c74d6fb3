import assert from "node:assert/strict";
import * as fc from "fast-check";
import { PartialWriteError } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { rejection } from "@rhea/testkit";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const ALPHABET = Array.from("abcdefghijklmnopqrstuvwxyz");
const text = (value: Buffer | undefined): string | undefined => value?.toString();

/** The error of a list of which some parts failed. */
async function partialFailure(call: Promise<unknown>): Promise<PartialWriteError> {
  const error = await rejection(call);
  assert.ok(error instanceof PartialWriteError, String(error));
  return error;
}

describe("calls on one key", () => {
  it("refuse bad keys and values before anything is sent", async () => {
    const { client, proxy } = await makeSimulation();
    await assert.rejects(client.put("", "x"), { code: "KEY_TOO_LARGE" });
    await assert.rejects(client.put("k".repeat(4097), "x"), { code: "KEY_TOO_LARGE" });
    await assert.rejects(client.put("k", Buffer.alloc(6 * 1024 * 1024 + 1)), { code: "VALUE_TOO_LARGE" });
    await assert.rejects(client.put("k", undefined as unknown as string), { code: "INVALID_ARGUMENT" });
    await assert.rejects(client.get(17 as unknown as string), { code: "INVALID_ARGUMENT" });
    await assert.rejects(client.getSequence("k", 0), { code: "INVALID_ARGUMENT" });
    await assert.rejects(client.get("k", { timeoutMs: 0 }), { code: "INVALID_ARGUMENT" });
    assert.equal(proxy.lookups, 0);
  });

  it("refuse text that UTF-8 cannot hold: different keys would become the same", async () => {
    const { client, proxy } = await makeSimulation();
    const half = "a\ud800";
    await assert.rejects(client.put(half, "x"), { code: "INVALID_ARGUMENT", message: /^key:/ });
    await assert.rejects(client.put("k", half), { code: "INVALID_ARGUMENT", message: /^value:/ });
    await assert.rejects(client.compareAndPut("k", half, "x"), { code: "INVALID_ARGUMENT", message: /^expect:/ });
    await assert.rejects(client.deleteRange("a", half), { code: "INVALID_ARGUMENT", message: /^range:/ });
    assert.equal(proxy.lookups, 0);
  });

  it("take keys and values as they are at the call: the caller may use his buffers again at once", async () => {
    const { client, stores, time } = await makeSimulation();
    const value = Buffer.alloc(1);
    const writes = ["a", "b", "c"].map((key) => {
      value.write(key);
      return client.put(key, value);
    });
    await time.finish(Promise.all(writes));
    assert.deepEqual(await stores.data(), { a: "a", b: "b", c: "c" });
    const key = Buffer.alloc(1);
    const reads = ["a", "b", "c"].map((name) => {
      key.write(name);
      return client.get(key);
    });
    assert.deepEqual((await time.finish(Promise.all(reads))).map(text), ["a", "b", "c"]);
  });

  it("keep keys with non-ASCII text apart by their UTF-8 bytes", async () => {
    const { client, proxy, time } = await makeSimulation([Buffer.from("é").toString("latin1")]);
    await time.finish(client.put("é", "1"));
    await time.finish(client.put("z", "2"));
    assert.deepEqual(
      proxy.seen.map(({ regionId }) => regionId),
      [11, 10],
    );
  });
});

describe("calls on several keys", () => {
  const keys = Array.from({ length: 30 }, (_, i) => `${String.fromCharCode(97 + (i % 26))}${i}`);

  it("divide by region and answer in the order asked for", async () => {
    const { client, proxy, stores, time } = await makeSimulation(["g", "p"]);
    await time.finish(client.putAll(keys.map((key) => ({ key, value: `=${key}` }))));
    assert.equal(proxy.seen.length, 3);
    const asked = [...keys, "missing"].reverse();
    const values = await time.finish(client.multiGet(asked));
    assert.deepEqual(
      values.map(text),
      asked.map((key) => (key === "missing" ? undefined : `=${key}`)),
    );
    await time.finish(client.deleteAll(keys.slice(0, 29)));
    assert.equal((await stores.keys()).length, 1);
    await time.finish(client.putAll([]));
    assert.deepEqual(await time.finish(client.multiGet([])), []);
  });

  it("divide only the part whose region split meanwhile, with fresh seqs when it was certainly not applied", async () => {
    const { client, proxy, stores, time } = await makeSimulation(["m"]);
    await time.finish(client.ready());
    await stores.split(10, "g", 20, 3);
    await time.finish(client.putAll(keys.map((key) => ({ key, value: key }))));
    assert.equal((await stores.keys()).length, keys.length);
    const seqs = proxy.seen.map(({ command }) => command?.seq);
    assert.equal(new Set(seqs).size, 4, "one refused part and three applied, with a seq each");
    const untouched = proxy.seen.filter(({ regionId }) => regionId === 11);
    assert.equal(untouched.length, 1);
  });

  it("keep the seq of a divided part that may have been applied, so that it is not applied twice", async () => {
    const { client, proxy, stores, time } = await makeSimulation();
    await time.finish(client.ready());
    proxy.intercept = ({ storeId }) => (storeId === 1 ? "apply-and-drop" : "serve");
    const write = client.putAll(keys.map((key) => ({ key, value: "old" })));
    await time.settle();
    await stores.write(["a0", "z25"], "of another client");
    await stores.split(10, "m", 20, 2);
    proxy.kill(1);
    await stores.elect(10, 2);
    await time.finish(write);
    const { a0, b1, z25 } = await stores.data();
    assert.deepEqual([a0, b1, z25], ["of another client", "old", "of another client"], "both parts were recognised");
    await time.finish(client.put("z", "next"));
    const last = proxy.seen.at(-1)?.command ?? assert.fail();
    assert.equal(last.lowestOutstanding, last.seq, "the shared seq has ended");
  });

  it("say which regions failed and apply the others", async () => {
    const { client, proxy, stores, time } = await makeSimulation(["m"]);
    await time.finish(client.ready());
    proxy.intercept = ({ regionId }) => (regionId === 11 ? wireError("DISK_FULL") : "serve");
    const error = await time.finish(partialFailure(client.putAll(keys.map((key) => ({ key, value: key })))));
    assert.equal(error.code, "DISK_FULL");
    assert.deepEqual(
      error.failures.map(({ regionId, count }) => [regionId, count]),
      [[11, keys.filter((key) => key >= "m").length]],
    );
    assert.equal((await stores.keys()).length, keys.filter((key) => key < "m").length);
    assert.deepEqual(
      error.outcome.applied.map(({ index }) => keys[index]),
      keys.filter((key) => key < "m"),
    );
    assert.equal(error.details.maybeApplied, true, "seven keys are there");
  });

  it("say of every key whether it was written, was not, or perhaps", async () => {
    const { client, proxy, time } = await makeSimulation(["g", "p"]);
    await time.finish(client.ready());
    const list = ["z", "a", "h", "b", "q"];
    const fates = { 10: "serve", 11: "apply-and-drop", 12: wireError("PROPOSAL_DROPPED") } as const;
    proxy.intercept = ({ regionId }) => fates[regionId as 10];
    const write = () =>
      client.putAll(
        list.map((key) => ({ key, value: key })),
        { timeoutMs: 2_000 },
      );
    const error = await time.finish(partialFailure(write()));
    const { applied, unknown, notApplied } = error.outcome;
    const names = (targets: typeof applied) => targets.map(({ index, key }) => `${index} ${key.toString()}`);
    assert.deepEqual([applied, unknown, notApplied].map(names), [["1 a", "3 b"], ["2 h"], ["0 z", "4 q"]]);
    assert.match(error.message, /^putAll: 2 written; 1 possibly written: "h"; 2 not written: "z", "q" \(region/);
    assert.equal(error.details.maybeApplied, true);

    proxy.intercept = () => wireError("PROPOSAL_DROPPED");
    const none = await time.finish(partialFailure(write()));
    assert.equal(none.details.maybeApplied, false);
    assert.equal(none.outcome.notApplied.length, list.length);

    proxy.intercept = ({ regionId }) => (regionId === 11 ? wireError("PROPOSAL_DROPPED") : "serve");
    const range = await time.finish(partialFailure(client.deleteRange("b", "z", { timeoutMs: 500 })));
    assert.match(
      range.message,
      /^deleteRange: only a part was deleted: \["b", "g"\), \["p", "z"\); 1 not deleted: \["g", "p"\)/,
    );
  });

  it("write all or nothing where the client itself has no room for all parts", async () => {
    const { client, stores, time } = await makeSimulation(["m"], { maxOutstanding: 2 });
    await time.finish(client.ready());
    const other = client.put("a", "1");
    const entries = ["b", "x"].map((key) => ({ key, value: "1" }));
    const error = await time.finish(partialFailure(client.putAll(entries)));
    assert.deepEqual([error.code, error.details.maybeApplied], ["SERVER_BUSY", false]);
    assert.equal(error.outcome.notApplied.length, 2);
    await time.finish(other);
    assert.deepEqual(await stores.keys(), ["a"]);
  });

  it("are not cut short by the client's limit when their regions are found", async () => {
    const { client, stores, time } = await makeSimulation(["m"], { maxOutstanding: 1 });
    const entries = ["b", "x"].map((key) => ({ key, value: "1" }));
    await time.finish(client.putAll(entries, { signal: new AbortController().signal }));
    assert.equal((await stores.keys()).length, 2);
  });

  it("ask for half as much when the values exceed a message", async () => {
    const { client, proxy, time } = await makeSimulation();
    await time.finish(client.putAll(keys.map((key) => ({ key, value: key }))));
    proxy.intercept = ({ operation }) =>
      (operation.read?.keys.length ?? 0) > 8 ? wireError("BATCH_TOO_LARGE") : "serve";
    const values = await time.finish(client.multiGet(keys));
    assert.deepEqual(values.map(text), keys);
  });

  it("give up the other parts of a read when one fails", async () => {
    const { client, proxy, time } = await makeSimulation(["g", "p"]);
    await time.finish(client.ready());
    proxy.intercept = ({ regionId }) => (regionId === 11 ? wireError("PERMISSION_DENIED") : "drop");
    const startMs = time.nowMs;
    await assert.rejects(time.finish(client.multiGet(keys)), { code: "PERMISSION_DENIED" });
    assert.deepEqual([time.nowMs - startMs, client.stats().outstanding], [0, 0]);
  });

  it("delete a range over regions", async () => {
    const { client, stores, time } = await makeSimulation(["g", "p"]);
    await time.finish(client.putAll(keys.map((key) => ({ key, value: key }))));
    await stores.split(11, "k", 30, 3);
    await time.finish(client.deleteRange("c", "t"));
    assert.deepEqual(await stores.keys(), keys.filter((key) => key < "c" || key >= "t").sort());
    await time.finish(client.deleteRange({ all: true }));
    assert.equal((await stores.keys()).length, 0);
    await assert.rejects(client.deleteRange("b", "a"), { code: "INVALID_ARGUMENT" });
  });

  it("compare and put all within one region, and across regions", async () => {
    const { client, time } = await makeSimulation(["m"]);
    assert.equal(
      await time.finish(
        client.compareAndPutAll([
          { key: "a", update: "1" },
          { key: "b", update: "1" },
        ]),
      ),
      true,
    );
    assert.equal(
      await time.finish(
        client.compareAndPutAll([
          { key: "a", expect: "1", update: "2" },
          { key: "b", expect: "0", update: "2" },
        ]),
      ),
      false,
    );
    const across = [
      { key: "a", expect: "1", update: "3" },
      { key: "x", update: "3" },
    ];
    assert.equal(await time.finish(client.compareAndPutAll(across)), true);
    assert.deepEqual((await time.finish(client.multiGet(["a", "x"]))).map(String), ["3", "3"]);
    assert.equal(await time.finish(client.compareAndPutAll(across, { perRegion: true })), false);
    assert.equal(client.stats().outstanding, 0);
  });
});

describe("transactions", () => {
  it("all commit when 200 contend for two keys @slow", async function () {
    this.timeout(120_000);
    const { client, time } = await makeSimulation(["m"]);
    const swap = (value: string) => client.atomic().get("a").get("z").put("a", value).put("z", value).commit();
    const results = await time.finish(Promise.all(Array.from({ length: 200 }, (_, i) => swap(String(i)))));
    for (const { values } of results) assert.deepEqual(values[0], values[1]);
    assert.equal(new Set(results.map(({ values }) => String(values[0]))).size, 200);
    const expected = await time.finish(client.get("a"));
    const claim = () => client.atomic().check("a", expected).delete("a").delete("z").commit({ timeoutMs: 400 });
    const claims = await time.finish(Promise.all(Array.from({ length: 50 }, claim)));
    assert.equal(claims.filter(({ ok }) => ok).length, 1);
  });

  it("keep compareAndPutAll's limits across regions @slow", async function () {
    this.timeout(120_000);
    const { client, time } = await makeSimulation(["m"]);
    const update = Buffer.alloc(495);
    const entries = Array.from({ length: 16_384 }, (_, i) => ({ key: i === 0 ? "z" : `a${i}`, update }));
    assert.equal(await time.finish(client.compareAndPutAll(entries, { ttlMs: 600_000 })), true);
    assert.deepEqual(await time.finish(client.multiGet(["a16383", "z"])), [update, update]);
  });

  it("report a possible write after a timeout only if they write", async () => {
    const { client, proxy, time } = await makeSimulation(["m"]);
    const read = () => client.atomic().get("a").get("z");
    proxy.intercept = () => wireError("DEADLINE_EXCEEDED");
    const maybeApplied = async (transaction: ReturnType<typeof read>) =>
      (await time.finish(rejection(transaction.commit({ timeoutMs: 500 })))).details.maybeApplied;
    assert.equal(await maybeApplied(read()), undefined);
    assert.equal(await maybeApplied(read().put("a", "1")), true);
  });

  it("refuse an option in the wrong place", async () => {
    const { client } = await makeSimulation();
    assert.throws(() => client.atomic().put("a", "1", { timeoutMs: 1 } as never), { message: /to commit/ });
    await assert.rejects(client.atomic().commit({ ttlMs: 1 } as never), { message: /to each put/ });
  });
});

describe("scans", () => {
  it("give the same as a sorted map, over regions, pages and limits, both ways @slow", async () => {
    const letter = fc.constantFrom(...Array.from("abcdefghij"));
    const key = fc.string({ unit: letter, minLength: 1, maxLength: 3 });
    await fc.assert(
      fc.property(
        fc.uniqueArray(key, { maxLength: 200 }),
        fc.uniqueArray(key, { maxLength: 4 }),
        fc.option(key, { nil: undefined }),
        fc.option(key, { nil: undefined }),
        fc.option(fc.integer({ min: 1, max: 250 }), { nil: undefined }),
        fc.boolean(),
        async (keys, splitKeys, start, end, limit, isReverse) => {
          fc.pre(start === undefined || end === undefined || start < end);
          const { client, stores, time } = await makeSimulation([...splitKeys].sort());
          await stores.write(keys);
          const expected = [...keys]
            .sort()
            .filter((k) => (start === undefined || k >= start) && (end === undefined || k < end));
          if (isReverse) expected.reverse();
          const range = { start, end, limit };
          const found = await time.finish(isReverse ? client.reverseScan(range) : client.scan(range));
          assert.deepEqual(
            found.map((entry) => entry.key.toString()),
            expected.slice(0, limit),
          );
          assert.equal(client.stats().retries, 0);
        },
      ),
      { numRuns: 60 },
    );
  });

  it("read no more regions than a limit needs", async () => {
    const { client, proxy, stores, time } = await makeSimulation(["g", "p"]);
    await stores.write(["a", "b", "h", "q"]);
    await time.finish(client.scan({ limit: 2 }));
    assert.deepEqual(
      proxy.seen.map(({ regionId }) => regionId),
      [10],
    );
  });

  it("iterate lazily, with the next page on its way", async () => {
    const { client, proxy, stores, time } = await makeSimulation(["m"]);
    await stores.write(ALPHABET);
    const iterator = client.iterator({ bufSize: 5, consistent: false });
    const first = await time.finish(iterator.next());
    await time.settle();
    assert.equal((first.value as { key: Buffer }).key.toString(), "a");
    assert.equal(proxy.seen.length, 2);
    await time.finish(iterator.return());
    const last = await time.finish(Array.fromAsync(client.iterator({ bufSize: 5, reverse: true, limit: 20 })));
    assert.equal(last.map(({ key }) => key.toString()).join(""), "zyxwvutsrqponmlkjihg");
  });

  it("give no values with returnValue: false, so that none can be written back", async () => {
    const { client, stores, time } = await makeSimulation(["m"]);
    await stores.write(["a", "z"], "kept");
    const options = { returnValue: false } as const;
    const snapshot = await time.finish(client.snapshot());
    const reads = [client, snapshot].flatMap((from) => [
      from.scan(options),
      from.reverseScan({ ...options, limit: 2 }),
      Array.fromAsync(from.iterator(options)),
    ]);
    reads.push(client.scanPage(options).then(({ entries }) => entries));
    const results = await time.finish(Promise.all(reads));
    const inTransaction = client.transaction((tx) => {
      tx.put("a", "kept");
      return tx.scan(options);
    });
    for (const entries of [...results, await time.finish(inTransaction)]) {
      assert.deepEqual(
        entries.map((entry) => "value" in entry),
        [false, false],
      );
      // @ts-expect-error The compiler refuses it too.
      await assert.rejects(client.putAll(entries), { code: "INVALID_ARGUMENT" });
    }
  });

  it("iterate over the range as it was at the call", async () => {
    const { client, stores, time } = await makeSimulation();
    await stores.write(["a", "b", "c"]);
    const start = Buffer.from("b");
    const iterator = client.iterator({ start });
    start.write("a");
    const first = await time.finish(iterator.next());
    assert.equal((first.value as { key: Buffer }).key.toString(), "b");
  });

  it("go on after keys of the greatest length", async () => {
    const { client, stores, time } = await makeSimulation();
    const longest = (last: string): string => "a".repeat(4095) + last;
    const keys = [longest("a"), longest("b"), longest("\xff"), "b", "\xff".repeat(4096)];
    await stores.write(keys);
    const entries = await time.finish(Array.fromAsync(client.iterator({ bufSize: 1 })));
    const seen = entries.map(({ key }) => key.toString("latin1"));
    assert.deepEqual(seen, keys);
  });

  it("go on where a region that split meanwhile continues", async () => {
    const { client, stores, time } = await makeSimulation();
    await stores.write(ALPHABET);
    await time.finish(client.ready());
    await stores.split(10, "m", 20, 2);
    const entries = await time.finish(client.scan({ start: "c", end: "x" }));
    assert.equal(entries.map(({ key }) => key.toString()).join(""), "cdefghijklmnopqrstuvw");
  });
});

describe("batch", () => {
  it("writes what was given, also in a later group", async () => {
    const { client, stores, time } = await makeSimulation();
    const value = Buffer.from("1");
    const batch = client.batch([
      { type: "get", key: "a" },
      { type: "put", key: "a", value },
    ]);
    value.write("2");
    await time.finish(batch);
    assert.equal((await stores.data())["a"], "1");
  });

  it("reads a sequence between the writes before and after it", async () => {
    const { client, time } = await makeSimulation();
    const [take, check] = [
      { type: "getSequence", key: "s", step: 5 },
      { type: "getLatestSequence", key: "s" },
    ] as const;
    const results = await time.finish(client.batch([check, take, check, take]));
    assert.deepEqual(
      results.map((result) => result.status === "fulfilled" && result.value),
      [0, { start: 0, end: 5 }, 5, { start: 5, end: 10 }],
    );
  });

  it("answers in call order and settles each on its own", async () => {
    const { client, proxy, time } = await makeSimulation(["m"]);
    proxy.intercept = ({ regionId }) => (regionId === 11 ? wireError("DISK_FULL") : "serve");
    const results = await time.finish(
      client.batch([
        { type: "put", key: "a", value: "1" },
        { type: "put", key: "x", value: "1" },
        { type: "get", key: "a" },
      ]),
    );
    assert.equal(results[0]?.status, "fulfilled");
    assert.ok(results[1]?.status === "rejected" && RheaError.from(results[1].reason).code === "DISK_FULL");
    assert.ok(results[2]?.status === "fulfilled" && text(results[2].value as Buffer) === "1");
  });
});

describe("a sequence that has run out", () => {
  it("is an error, never a short block", async () => {
    const { client, time } = await makeSimulation([], {}, 3);
    await time.finish(client.getSequence("ids", Number.MAX_SAFE_INTEGER - 1));
    await assert.rejects(time.finish(client.getSequence("ids", 2)), { code: "SEQUENCE_EXHAUSTED" });
  });
});
