import assert from "node:assert/strict";
import type { Driver, Entry, WatchEvent } from "../driver.js";
import { eventually, type Scenarios } from "../scenario.js";
import { problem } from "./retries.js";
import { changesOf } from "./watches.js";

async function cached(client: Driver, prefix: string): Promise<{ values: string; isStale: boolean }> {
  const { entries, isStale } = await client.call<{ entries: Entry[]; isStale: boolean }>("cached", { prefix });
  return { values: entries.map(({ value }) => value).join(), isStale };
}

export const CACHE_SCENARIOS: Scenarios = {
  async "caches whole transactions"({ client, kv, prefix }) {
    const write = (value: string) => kv.atomic().put(`${prefix}a`, value).put(`${prefix}b`, value).commit();
    await write("0");
    assert.deepEqual(await cached(client, prefix), { values: "0,0", isStale: false });
    for (const value of "12345") {
      const [{ values }] = await Promise.all([cached(client, prefix), write(value)]);
      assert.match(values, /^(\d),\1$/);
    }
    await eventually("it has the last", async () => (await cached(client, prefix)).values === "5,5");
  },

  async "says that a cache and a watch are stale in an outage, and catches up"({ client, proxy, kv, prefix, key }) {
    await kv.put(key, "old");
    const watch = client.start<WatchEvent>("watch", { key });
    await watch.event(0);
    const isIn = async (expected: string) => {
      const { values, isStale } = await cached(client, prefix);
      return [values, isStale, await client.call("isWatchStale")].join() === expected;
    };
    await eventually("both are current", () => isIn("old,false,false"));
    proxy.plan([], problem("UNAVAILABLE"));
    proxy.disconnect();
    await kv.put(key, "new");
    await eventually("both are stale", () => isIn("old,true,true"));
    proxy.plan([]);
    await eventually("both have recovered", () => isIn("new,false,false"));
    assert.equal((await changesOf(watch, 1)).map(({ value }) => value).join(), "new");
  },

  async "lists a cache again after a compaction, and ends it when it is refused"({ client, proxy, kv, prefix, key }) {
    await kv.put(key, "old");
    proxy.fault = ({ url = "" }) => (url.startsWith("/v1/watch") ? problem("COMPACTED") : undefined);
    assert.equal((await cached(client, prefix)).values, "old");
    await kv.atomic().delete(key).put(`${prefix}z`, "new").commit();
    await eventually("it has listed again", async () => (await cached(client, prefix)).values === "new");
    proxy.plan([], problem("PERMISSION_DENIED"));
    const code = () => cached(client, prefix).catch((error: unknown) => (error as { code?: string }).code);
    await eventually("it has ended", async () => (await code()) === "PERMISSION_DENIED");
  },
};
