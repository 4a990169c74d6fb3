import assert from "node:assert/strict";
import type { Admin, RecoveryOptions } from "@rhea/client";
import { rheactl } from "../testing/command-run.js";

/** Stores b and c are silent. */
async function run(line: string, lostDisks: string[] = []) {
  const stores = ["b", "c"].map((name, at) => ({
    storeId: at + 2,
    name,
    state: "lost",
    isDiskLost: lostDisks.includes(name),
  }));
  const region = { regionId: 1, startKey: Buffer.alloc(0), endKey: Buffer.alloc(0), lastIndex: 9, lastWriteMs: 1 };
  const plan = { isNeeded: true, stores, regions: [region] };
  const banned: unknown[] = [];
  const admin = {
    planRecovery: async () => plan,
    recover: async ({ lost = [], confirmed }: RecoveryOptions) => {
      assert.equal(confirmed, plan);
      banned.push(...lost);
      return plan;
    },
    abortRecovery: async () => ({ aborted: ["a"], unreachable: ["b", "c"] }),
    close: () => undefined,
  } as unknown as Admin;
  return { ...(await rheactl(line, { connectAdmin: async () => admin })), banned };
}

describe("rheactl recover", () => {
  it("refuses --yes for a store that is only silent, and prints a command that works", async () => {
    const { err, banned } = await run("--pd 127.0.0.1:1 --no-progress recover --yes --wait 0s", ["b"]);
    assert.deepEqual(banned, []);
    const line = /their data: c; .* run: rheactl (.*)/.exec(err)?.[1] ?? err;
    assert.equal(line, "--pd=127.0.0.1:1 --no-progress recover --yes --wait=0s --lost=b,c");
    assert.deepEqual((await run(line)).banned, [2, 3]);
  });

  it("keeps the paths that were given in the command that it prints", async () => {
    const { err } = await run("--pd 127.0.0.1:1 --data-dir other recover --yes --wait 0s", ["b"]);
    assert.match(err, /run: rheactl .*--data-dir=other recover /);
  });

  it("accepts --yes for disks that PD knows to be lost", async () => {
    assert.deepEqual((await run("recover --yes --wait 0s", ["b", "c"])).banned, [2, 3]);
  });

  it("aborts, unless flags of a recovery are given too", async () => {
    assert.match((await run("recover --abort")).out, /recovery mode: a\.\nNo answer from b, c/);
    assert.match((await run("recover --abort --dry-run")).err, /cannot be combined with --dry-run/);
  });

  it("says what to do about lost revocations and older backups", async () => {
    assert.match((await run("recover --dry-run")).out, /AT LEAST[^]*repeat recent revocations[^]*Take a new backup/);
  });
});
