import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { makeTimedSimulation } from "./testing/timed-simulation.js";

const KEYS = ["a", "b", "c", "d", "e", "f", "g", "h"];
const READS: Record<string, (kv: RheaClient) => Promise<unknown[]>> = {
  scan: async (kv) => (await kv.scan()).map(({ value }) => value),
  multiGet: (kv) => kv.multiGet(KEYS),
};

describe("a read of busy regions that take over a second to lock", function () {
  this.timeout(300_000);

  for (const [name, read] of Object.entries(READS)) {
    it(`sees whole transactions within the default timeout, and fails no writer (${name}) @slow`, async () => {
      const { time, stores, connect } = await makeTimedSimulation(KEYS.slice(1), 50);
      await stores.write(KEYS, "0");
      const [reader, writer] = [connect(), connect()];
      const load = { isOn: true };
      const writing = ["ab", "cd", "ef", "gh"].map(async (pair) => {
        for (let n = 1; load.isOn; n++)
          await writer.atomic().put(pair.charAt(0), String(n)).put(pair.charAt(1), String(n)).commit();
      });
      await time.advance(1_000);
      for (let i = 0; i < 2; i++) {
        const values = (await time.finish(read(reader))).map(Number);
        assert.deepEqual(
          values,
          KEYS.map((_, at) => values[at ^ 1]),
        );
      }
      load.isOn = false;
      await time.finish(Promise.all(writing));
    });
  }
});
