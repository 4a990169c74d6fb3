import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { Prefetcher } from "./prefetcher.js";

const turn = () => new VirtualTime().settle();
const keysOf = (count: number) => Array.from({ length: count }, (_, n) => `k${n}`);

function create(valueBytes = 1) {
  const cached = new Set<string>();
  const reads: { keys: readonly string[]; finish: () => void; fail: (error: Error) => void }[] = [];
  const value = Buffer.alloc(valueBytes);
  const prefetcher = new Prefetcher({
    concurrency: 2,
    read: (keys) =>
      new Promise((resolve, fail) => reads.push({ keys, fail, finish: () => resolve(keys.map(() => value)) })),
    isCached: (key) => cached.has(key),
    onLoaded: (key) => void cached.add(key),
  });
  const finishAll = async () => {
    await turn();
    for (const { finish } of reads) {
      finish();
      await turn();
    }
  };
  return { prefetcher, cached, reads, finishAll };
}

describe("the prefetcher", () => {
  it("batches concurrent misses, and does not wait for cached keys", async () => {
    const { prefetcher, reads, finishAll } = create();
    await Promise.all([...keysOf(64).map((key) => prefetcher.prefetch([key], "normal")!), finishAll()]);
    assert.equal(reads.length, 2);
    assert.equal(prefetcher.prefetch(keysOf(64), "normal"), undefined);
  });

  it("starts a read of high priority at once, and a short request before a long one ends", async () => {
    const { prefetcher, reads, finishAll } = create();
    void prefetcher.prefetch(keysOf(1_000), "normal");
    await turn();
    void prefetcher.prefetch(["short"], "normal");
    void prefetcher.prefetch(["apply"], "high");
    await turn();
    assert.deepEqual([reads.length, reads[2]?.keys], [3, ["apply"]]);
    await finishAll();
    assert.ok(reads[3]?.keys.includes("short"));
  });

  it("does not cache a row that was written during its read, even if another read of it has begun", async () => {
    const { prefetcher, reads, cached } = create();
    const first = prefetcher.prefetch(["a", "b"], "normal");
    await turn();
    prefetcher.onWritten("a", 1);
    void prefetcher.prefetch(["a"], "normal");
    await turn();
    reads[0]?.finish();
    await first;
    assert.deepEqual([...cached], ["b"]);
  });

  it("reads large rows one by one, and only a few of a request", async () => {
    const { prefetcher, reads, finishAll } = create(1 << 20);
    for (const key of keysOf(100)) prefetcher.noteSize(key, 1 << 20);
    await Promise.all([prefetcher.prefetch(keysOf(100), "normal"), finishAll()]);
    assert.deepEqual(
      reads.map(({ keys }) => keys.length),
      [1, 1, 1, 1, 1],
    );
  });

  it("does not load the newest of the rows that are too large for the cache", () => {
    const { prefetcher } = create();
    for (const key of keysOf(20)) prefetcher.onWritten(key, 1 << 20);
    assert.equal(prefetcher.prefetch(keysOf(20).slice(4), "normal"), undefined);
    assert.ok(prefetcher.prefetch(["k3"], "normal"));
  });

  it("gives rows to a reader that holds them itself, and caches only those that others ask for", async () => {
    const { prefetcher, cached, finishAll } = create();
    const [rows] = await Promise.all([prefetcher.read(["a", "b"]), prefetcher.prefetch(["a"], "normal"), finishAll()]);
    assert.deepEqual([rows?.length, [...cached]], [2, ["a"]]);
  });

  it("loads each batch of such a reader in one read, in the order of the requests", async () => {
    const { prefetcher, reads, finishAll } = create();
    const [first, short, last] = [keysOf(50), ["short"], keysOf(150)];
    await Promise.all([
      prefetcher.read(first),
      prefetcher.prefetch(short, "normal"),
      prefetcher.read(last),
      finishAll(),
    ]);
    assert.deepEqual(
      reads.map(({ keys }) => keys),
      [first, short, last],
    );
  });

  it("caches nothing of a read that fails", async () => {
    const { prefetcher, reads, cached } = create();
    const done = prefetcher.prefetch(["a"], "normal");
    await turn();
    reads[0]?.fail(new Error("damaged block"));
    await done;
    assert.equal(cached.size, 0);
  });
});
