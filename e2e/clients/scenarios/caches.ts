import assert from "node:assert/strict";
import type { Driver, Entry } from "../driver.js";
import { eventually, type Scenarios } from "../scenario.js";
import { problem } from "./retries.js";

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
