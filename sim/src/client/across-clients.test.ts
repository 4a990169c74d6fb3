import assert from "node:assert/strict";
import type { ScanPage } from "@rhea/client";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

const KEYS = ["a1", "a2", "a3", "b", "c", "d1", "d2", "d3"];
const rowsOf = ({ entries }: ScanPage) => entries.map(({ key, value }) => `${String(key)}=${String(value)}`);

async function filled() {
  const sim = await makeSimulation(["b", "c", "d"]);
  await sim.stores.write(KEYS, "0");
  return sim;
}

describe("scanPage @slow", () => {
  for (const reverse of [false, true]) {
    it(`shows one instant to a new client for each page, through a split and over minutes (reverse: ${String(reverse)})`, async () => {
      const sim = await filled();
      const { client, stores, time } = sim;
      let page = await time.finish(client.scanPage({ limit: 2, reverse }));
      const pages = [rowsOf(page)];
      await client.close();
      await stores.write([...KEYS, "new"], "1");
      await stores.split(10, "a2", 20, 2);
      while (page.cursor !== undefined) {
        await time.advance(40_000);
        const options = { cursor: page.cursor, limit: 2 };
        page = await time.finish(sim.makeClient().scanPage(options));
        assert.deepEqual(await time.finish(sim.makeClient().scanPage(options)), page);
        pages.push(rowsOf(page));
      }
      assert.deepEqual(
        pages.flat(),
        (reverse ? KEYS.toReversed() : KEYS).map((key) => `${key}=0`),
      );
      await time.advance(6_000);
      assert.deepEqual([pages.length, stores.pins], [4, 0]);
    });
  }

  it("frees an abandoned scan, whose cursor expires unless it is not consistent", async () => {
    const { client, stores, time } = await filled();
    const pinned = await time.finish(client.scanPage({ limit: 7 }));
    const current = await time.finish(client.scanPage({ limit: 7, consistent: false }));
    await time.finish(client.scanPage());
    await stores.write(KEYS, "1");
    assert.equal(stores.pins, 4);
    await time.advance(90_000);
    assert.equal(stores.pins, 0);
    assert.equal((await time.finish(rejection(client.scanPage({ cursor: pinned.cursor })))).code, "SNAPSHOT_EXPIRED");
    assert.deepEqual(rowsOf(await time.finish(client.scanPage({ cursor: current.cursor }))), ["d3=1"]);
  });

  it("evicts abandoned first pages at the user's limit, but no snapshot or continued scan", async () => {
    const { client, stores, time } = await filled();
    const page = (cursor?: string) => time.finish(client.scanPage({ prefix: "a", limit: 1, cursor }));
    const snapshot = await time.finish(client.snapshot({ prefix: "a" }));
    const continued = await page((await page()).cursor);
    const abandoned = await page();
    await stores.write(KEYS, "1");
    for (let round = 0; round < 3; round++) {
      await time.advance(3_000);
      // Each pin is charged for this value while it is not flushed, so that two rounds exceed the limit.
      await time.finish(client.put("a4", Buffer.alloc(512 << 10)));
      // A page for a watch pins before it reads. Any other reads first, which starts the flush.
      const beforeFlush = { prefix: "a", limit: 1, timeoutMs: 90, forWatch: true };
      const startedPages = Array.from({ length: 50 }, () => client.scanPage(beforeFlush));
      assert.deepEqual(new Set((await time.finish(Promise.all(startedPages))).flatMap(rowsOf)), new Set(["a1=1"]));
    }
    assert.equal((await rejection(page(abandoned.cursor))).code, "SNAPSHOT_EXPIRED");
    assert.deepEqual(rowsOf(await page(continued.cursor)), ["a3=0"]);
    assert.equal(String(await time.finish(snapshot.get("a1"))), "0");
  });

  it("refuses a cursor that is cut short, or of another scan", async () => {
    const { client, time } = await filled();
    const { cursor = "" } = await time.finish(client.scanPage({ prefix: "a", limit: 1 }));
    const cut = Array.from(cursor, (_, length) => ({ cursor: cursor.slice(0, length) }));
    for (const other of [{ prefix: "b" }, { reverse: true }, { consistent: false }, { forWatch: true }, ...cut])
      assert.match((await rejection(client.scanPage({ cursor, ...other }))).message, /^option cursor: /);
  });
});

describe("a detached lock @slow", () => {
  it("belongs to its handle, which cannot touch the next grant", async () => {
    const sim = await filled();
    const [{ time }, other] = [sim, sim.makeClient()];
    const lock = sim.client.lock("job", { leaseMs: 1_000, watchdog: true });
    await time.finish(lock.lock());
    const { handle, fencingToken } = lock.detach();
    assert.throws(() => lock.detach(), /not held/);
    assert.ok((await time.finish(other.renewLock("job", handle, { leaseMs: 10_000 }))) <= 9_500);
    await time.advance(5_000);
    assert.equal(await time.finish(lock.tryLock()), false);
    assert.equal(lock.owner?.fencingToken, fencingToken);
    assert.equal(await time.finish(other.releaseLock("job", handle)), true);
    assert.equal(await time.finish(lock.tryLock()), true);
    assert.equal(await time.finish(other.releaseLock("job", handle)), false);
    assert.equal((await time.finish(rejection(other.renewLock("job", handle, { leaseMs: 500 })))).code, "LOCK_LOST");
  });
});
