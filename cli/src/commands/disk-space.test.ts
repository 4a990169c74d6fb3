import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { deferred } from "@rhea/common";
import { withDiskSpaceWarnings } from "./disk-space.js";

describe("bulk writes", () => {
  it("warn of each shortage of disk space once, and outlast a PD that is down", async () => {
    const checks = [[], ["a"], ["a"], "down", ["a"], ["a", "b"], [], ["a", "b"]];
    const [work, warnings] = [deferred(), [] as string[]];
    let low: string | string[] | undefined;
    const admin = {
      async stores() {
        if (!Array.isArray(low)) throw new Error("PD is down");
        return low.map((name) => ({ store: { name }, stats: { busyReasons: ["disk_space"] } }));
      },
      regions: async () => ({ routes: [], health: [{ diskFull: low?.length === 2 }] }),
    } as unknown as Admin;
    async function* ticks() {
      for (low of checks) yield;
      work.resolve();
    }
    const progress = { warn: (message: string) => void warnings.push(message.replace(/:.*/, "")) };
    await withDiskSpaceWarnings(admin, progress, work.promise, ticks);
    const both = "1 of 1 regions accept only reads and deletes, because disk space is low on a, b";
    assert.deepEqual(warnings, ["disk space is low on a", both, both]);
  });
});
