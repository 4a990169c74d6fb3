import assert from "node:assert/strict";
import type { KeyspaceSettingsInit } from "@rhea/proto";
import { Rig } from "../testing/test-cluster.js";
import { checkFit } from "./check-fit.js";

/** Checks the keys k0, k1 and so on, with values of these sizes. Resolves to the warnings. */
async function check(sizes: readonly number[], settings: KeyspaceSettingsInit = {}, lease = 0n): Promise<string> {
  const metadata = { createRevision: 2, modRevision: 2, version: 1, lease };
  const keys = () => sizes.map((size, at) => ({ key: Buffer.from(`k${at}`), value: Buffer.alloc(size), ...metadata }));
  const source = { keyCount: sizes.length, auth: undefined, leases: [], keys, finish: async () => 2 };
  const warnings: string[] = [];
  await checkFit(source, { settings, onWarning: (message) => warnings.push(message) });
  return warnings.join("\n");
}

const LEASE = { id: 5n, ttlSeconds: 600 };

/** Checks one key that had an earlier value, against a quota of 1 MiB. */
const problemOf = (earlierBytes: number, lease = 0n) => {
  const live = { key: Buffer.from("k"), value: Buffer.of(1), createRevision: 2, modRevision: 3, version: 2, lease };
  const versions = () => [{ ...live, modRevision: 2, value: Buffer.alloc(earlierBytes) }, live];
  const history = { revision: 3, compactedRevision: 0, versionCount: 2, versions };
  const source = { keyCount: 1, auth: undefined, leases: [LEASE], keys: () => [live], history };
  return checkFit(source, { settings: { quotaBytes: 1 << 20 }, onWarning: (message) => assert.fail(message) });
};

describe("the check before a keyspace is loaded", () => {
  it("names values above the request limit, and a limit that fits", async () => {
    assert.match(await check([5, 1_900_000]), /^updates of "k1" \(1900000 bytes\) will .*--max-request-bytes 2Mi/);
    assert.equal(await check([5, 1_900_000], { maxRequestBytes: 2 << 20 }), "");
    assert.match(await check([10 << 20]), /at most 10Mi/);
    assert.match(await check(new Array<number>(7).fill(2_000), { maxRequestBytes: 1_024 }), /"k4" \S+ \S+ and 2 more/);
  });

  it("counts against the quota what a keyspace counts", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(["k0", "k1"], "v".repeat(500));
    const { bytes } = rig.peer(1).replica.state;
    assert.match(await check([500, 500], { quotaBytes: bytes }), /soon raise NOSPACE/);
    await assert.rejects(check([500, 500], { quotaBytes: bytes - 1 }), { code: "OPERATION_REFUSED" });
  });

  it("counts leases and earlier values as a keyspace does", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: LEASE.id, ttl: LEASE.ttlSeconds });
    for (const value of ["v".repeat(1 << 20), "v"]) await rig.at(1).must("Put", { key: "k", value, lease: LEASE.id });
    const { bytes } = rig.peer(1).replica.state;
    assert.match(String(await problemOf(1 << 20, LEASE.id)), new RegExp(`the data take ${bytes} bytes`));
  });

  it("names all causes of a refusal at once", async () => {
    const message = /delete "k0" .* pass --quota 23Mi; nothing was copied/;
    await assert.rejects(check([11 << 20], { quotaBytes: 1 << 20 }), { code: "VALUE_TOO_LARGE", message });
  });

  it("says why the history would not load although the keys do", async () => {
    assert.equal(await problemOf(5), undefined);
    assert.match(String(await problemOf(1 << 20)), /pass --quota 3Mi/);
    assert.match(String(await problemOf(11 << 20)), /earlier value of "k"/);
    assert.match(String(await problemOf(5, 7n)), /leases of "k"/);
  });

  it("ignores keys that are left out because their lease is gone", async () => {
    assert.equal(await check([1_900_000], { quotaBytes: 1 << 20 }, 7n), "");
  });
});
