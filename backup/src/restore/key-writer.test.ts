import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { KeyWriter } from "./key-writer.js";

describe("a restore's key writer", () => {
  it("keeps about 4 MiB in flight", async () => {
    const value = Buffer.alloc(16 << 10);
    const rows = { inFlight: 0, peak: 0, written: 0 };
    const client: Pick<RheaClient, "putAll"> = {
      async putAll({ length }) {
        rows.peak = Math.max(rows.peak, (rows.inFlight += length));
        // Long enough for the writer to send all that it may.
        for (let turn = 0; turn < 100; turn++) await Promise.resolve();
        rows.inFlight -= length;
        rows.written += length;
      },
    };
    const writer = new KeyWriter(client as RheaClient);
    await writer.put(Array.from({ length: 1_000 }, (_, i) => ({ key: `k${i}`, value, ttlMs: undefined })));
    await writer.drain();
    assert.deepEqual([rows.written, Math.round((rows.peak * value.length) / 2 ** 20)], [1_000, 4]);
  });
});
