import assert from "node:assert/strict";
import type { Task, WatchEvent } from "../driver.js";
import { eventually, type Scenarios } from "../scenario.js";
import { problem } from "./retries.js";

/** Waits for this many changes, and returns all so far. */
export async function changesOf({ events }: Task<WatchEvent>, count: number): Promise<WatchEvent["changes"]> {
  const changes = () => events.flatMap((event) => event.changes);
  await eventually(`the watch has ${count} changes`, () => changes().length >= count);
  return changes();
}

const streamOf = (...planted: Parameters<typeof problem>) => ({
  events: `event: problem\ndata: ${problem(...planted).body}\n\n`,
});

export const WATCH_SCENARIOS: Scenarios = {
  async "continues a list as a watch, and resumes from a saved position"({ client, proxy, kv, prefix, key }) {
    await kv.put(key, "1");
    const first = client.start<WatchEvent>("watch", { prefix, list: true, previous: true });
    assert.equal((await first.event(0)).entries?.map(({ value }) => value).join(), "1");
    const other = `${prefix}z`;
    await kv.atomic().delete(key).put(other, "a\u2028b\r\n\n").commit();
    const { changes, position } = await first.event(1);
    const value = Buffer.from("a\u2028b\r\n\n").toString("latin1");
    assert.deepEqual(changes, [
      { kind: "delete", key, value: "", previous: "1" },
      { kind: "put", key: other, value, previous: "" },
    ]);
    assert.equal((await first.cancel())?.kind, "cancelled");
    await eventually("its connection is closed", () => proxy.pending === 0);
    await kv.put(key, "2", { ttlMs: 1 });
    const second = client.start<WatchEvent>("watch", { prefix, position, previous: true });
    assert.equal((await changesOf(second, 2)).map(({ kind }) => kind).join(), "put,expire");
  },

  async "gets each change of a key once, through broken streams and outages"({ client, proxy, kv, key }) {
    const faults = [undefined, problem("UNAVAILABLE"), streamOf("SHUTTING_DOWN"), "drop response"] as const;
    proxy.plan([...faults], "cut stream");
    const watch = client.start<WatchEvent>("watch", { key });
    await watch.event(0);
    await kv.put(`${key}x`, "another key");
    const values = ["1", "2", "3", "4", "5", "6".repeat(200_000)];
    for (const [index, value] of values.entries()) {
      if (value.length > 1) proxy.plan([]); // or its many chunks would never all arrive
      await kv.put(key, value);
      await changesOf(watch, index + 1);
    }
    assert.ok((await changesOf(watch, values.length)).map(({ value }) => value).join() === values.join());
  },

  async "says when the caller must list again"({ client, kv, gatewayUrl, prefix, key }) {
    const watch = client.start<WatchEvent>("watch", { prefix });
    const { position } = await watch.event(0);
    await watch.cancel();
    await eventually("the changes are gone", async () => {
      await kv.put(key, Buffer.alloc(300_000));
      const response = await fetch(`${gatewayUrl}/v1/watch?from=${position}`);
      await response.body?.cancel();
      return response.status === 410;
    });
    assert.equal((await client.start("watch", { prefix, position }).ended)?.kind, "compacted");
  },

  async "ends a watch that is refused when it reconnects"({ client, proxy, key }) {
    for (const [refusal, code] of [
      [problem("PERMISSION_DENIED"), "PERMISSION_DENIED"],
      [problem("UNAUTHENTICATED", { loginRefused: undefined }), "UNAUTHENTICATED"],
      [streamOf("COMPACTED"), "COMPACTED"],
    ] as const) {
      const expiry = streamOf("UNAUTHENTICATED", { retryable: true }).events;
      proxy.plan([undefined, { events: `event: progress\ndata: {}\nid: p\n\n${expiry}` }], refusal);
      assert.equal((await client.start("watch", { key }).ended)?.code, code);
    }
  },
};
