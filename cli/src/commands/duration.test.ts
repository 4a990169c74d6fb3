import assert from "node:assert/strict";
import type { Lock } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { rheactl } from "../testing/command-run.js";
import { MapStore } from "../testing/map-store.js";

describe("flags that take a time", () => {
  /** What `rheactl lock` hands to the client. */
  async function timesOf(flags: string): Promise<unknown[]> {
    const times: unknown[] = [];
    const client = new MapStore().client();
    const lock = async ({ timeoutMs }: { timeoutMs?: number }) => {
      times.push(timeoutMs);
      throw new RheaError("LOCK_HELD", "held");
    };
    client.lock = (_, { leaseMs }) => (times.push(leaseMs), { lock } as unknown as Lock);
    await rheactl(`lock a ${flags} -- true`, { connect: async ({ timeoutMs }) => (times.push(timeoutMs), client) });
    return times;
  }

  it("take a unit, and a bare number as before", async () => {
    assert.deepEqual(await timesOf("--timeout 2m --lease 30s --wait 1h"), [120_000, 30_000, 3_600_000]);
    assert.deepEqual(await timesOf("--timeout 70 --lease 500 --wait 0"), [70, 500, 0]);
  });

  for (const [line, expected] of [
    ["check --duration 8d", "at most 7d"],
    ["check --duration 604801", "at most 7d"],
    ["bench --duration 999ms", "at least 1s"],
    ["top --interval 61m", "at most 1h"],
    ["lock a --lease 1.5s -- true", "a whole number with a unit"],
    ["put a 1 --ttl 60", "a whole number with a unit"],
  ] as const) {
    it(`refuse ${line}`, async () => {
      const { code, err } = await rheactl(line);
      assert.deepEqual([code, err.includes(`given, expected ${expected}`)], [2, true], err);
    });
  }
});
