import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { useGateways } from "../testing/gateways.js";

type Api = Awaited<ReturnType<ReturnType<typeof useGateways>>>;
type Next = Awaited<ReturnType<Api["watch"]>>;

const SEED = Number(process.env["SEED"] ?? 1);

const span = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
/** One transaction across both regions. */
const write = (api: Api, value: number | string) =>
  api.transact({ puts: ["a", "z"].map((key) => ({ key, value: String(value) })) });
const stall = (api: Api, query: string) => api.raw(`GET /v1/watch?${query} HTTP/1.0\r\nHost: localhost\r\n\r\n`);

/** Reads until both keys have had `last`. Gives each key's values, and the id of each event with the count so far. */
async function readUntil(next: Next, last: number) {
  const values: Record<string, number[]> = { a: [], z: [] };
  const ids: { id: string; seen: Record<string, number> }[] = [];
  while (values["a"]!.at(-1) !== last || values["z"]!.at(-1) !== last) {
    const { changes, id } = await next();
    for (const { key, value } of changes) values[String(key)]!.push(Number.parseInt(String(value)));
    ids.push({ id, seen: { a: values["a"]!.length, z: values["z"]!.length } });
  }
  return { values, ids };
}

describe("shared watches @slow", function () {
  const start = useGateways(this);

  it("serves equal watches from one feed, whether they start now, from a list or from an event", async () => {
    const api = await start();
    const first = await api.watch("prefix=a");
    await api.send("PUT /v1/kv/b");
    const { position } = (await api.send("GET /v1/kv?prefix=a&forWatch=true")).json;
    await api.send("PUT /v1/kv/b");
    const { id } = await first("progress");
    const all = [first, await api.watch("prefix=a"), await api.watch(`from=${position}`)];
    all.push(await api.watch("start=a&end=b", { "last-event-id": id }));
    await api.untilMetric(/watch_feeds 1\n/);
    await api.watch("prefix=a&previous=true");
    await api.untilMetric(/watch_feeds 2\n/);
    await api.send("PUT /v1/kv/a", "new");
    for (const next of all) assert.equal((await next()).changes[0]?.["value"], "new");
  });

  for (const atomic of [true, false])
    it(`gives each watcher exactly the changes after its position, with atomic=${atomic}`, async () => {
      const [api, last] = [await start(), 40];
      const random = createRandom(SEED);
      const positions: string[] = [];
      const watches: Promise<{ from: number; next: Next }>[] = [];
      for (const value of span(last + 1)) {
        positions.push((await api.send("GET /v1/kv?forWatch=true")).json.position);
        const from = value - random.int(Math.min(value + 1, 4));
        watches.push(api.watch(`atomic=${atomic}&from=${positions[from]!}`).then((next) => ({ from, next })));
        await write(api, value);
      }
      for (const { from, next } of await Promise.all(watches)) {
        const { values, ids } = await readUntil(next, last);
        const wanted = span(last + 1).slice(from);
        assert.deepEqual(values, { a: wanted, z: wanted });
        if (atomic) assert.ok(ids.every(({ seen }) => seen["a"] === seen["z"]));
        const { id, seen } = ids[random.int(Math.min(ids.length, 3))]!;
        if (seen["a"] === wanted.length || seen["z"] === wanted.length) continue;
        const resumed = await readUntil(await api.watch(`atomic=${atomic}&from=${id}`), last);
        assert.deepEqual(resumed.values, { a: wanted.slice(seen["a"]), z: wanted.slice(seen["z"]) });
      }
      await write(api, last + 1);
      await api.untilMetric(/watch_feeds 1\n/);
    });

  it("lets a slow watcher fall behind without a loss, and without delaying the others", async () => {
    const api = await start();
    const [slow, fast] = [stall(api, "prefix=&atomic=false"), await api.watch("prefix=&atomic=false")];
    await api.untilMetric(/waiting_requests 2\n/);
    for (const value of span(12)) {
      await write(api, `${value}`.padEnd(600_000));
      await readUntil(fast, value);
    }
    assert.ok((await api.metric("buffered_bytes")) < 4 << 20);
    await api.send("PUT /v1/kv/end");
    let text = "";
    for await (const chunk of slow)
      if ((text += String(chunk).replaceAll(" ", "")).includes('"key":"end"') && text.split('"key":').length > 25)
        break;
    assert.deepEqual(text.match(/(?<="key":"a","value":")\d+/g)?.map(Number), span(12));
    await api.untilMetric(/buffered_bytes 0\n/);
  });

  it("stays within its budget when different watches need more, and drops those that stall", async () => {
    const api = await start("--max-buffered-bytes", "32Mi");
    const stalled = span(2).map((at) => stall(api, `end=zz${at}`));
    const readers = await Promise.all(span(8).map((at) => api.watch(`end=zzz${at}`)));
    await api.untilMetric(/watch_feeds 10\n/);
    let [peak, isDone] = [0, false];
    const measure = async () => {
      while (!isDone) peak = Math.max(peak, await api.metric("buffered_bytes"));
    };
    const measured = measure();
    await write(api, "0".padEnd(3 << 20));
    for (const { values } of await Promise.all(readers.map((next) => readUntil(next, 0))))
      assert.deepEqual(values, { a: [0], z: [0] });
    isDone = true;
    await measured;
    // A user's quarter, and the batch of the feed that has the turn: as it was read, and encoded.
    assert.ok(peak <= 21 << 20, `${peak} bytes`);
    for (const socket of stalled) socket.destroy();
    await api.untilMetric(/waiting_requests 8\n.*buffered_bytes 0\n/s);
  });
});
