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

  it("take a unit, which only 0 may lack", async () => {
    assert.deepEqual(await timesOf("--timeout 2m --lease 30s --wait 1h"), [120_000, 30_000, 3_600_000]);
    assert.deepEqual(await timesOf("--timeout 70ms --lease 500ms --wait 0"), [70, 500, 0]);
    assert.deepEqual(await timesOf("--timeout 10s --lease 1.5s --wait 1h30m"), [10_000, 1_500, 5_400_000]);
  });

  for (const [line, expected] of [
    ["check --duration 8d", "expected at most 7d"],
    ["check --duration 604801s", "expected at most 7d"],
    ["bench --duration 999ms", "expected at least 1s"],
    ["top --interval 61m", "expected at most 1h"],
    ["lock a --lease 1.5ms -- true", "it is not a whole number of milliseconds"],
    ["put a 1 --ttl 60", "60 has no unit"],
    ["put a 1 --ttl 5min", '"min" is not a unit'],
    ["put a 1 --ttl 5\u00a0s", "expected"],
  ] as const) {
    it(`refuse ${line}`, async () => {
      const { code, err } = await rheactl(line);
      assert.deepEqual([code, err.includes(`given, ${expected}`)], [2, true], err);
    });
  }
});
