import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { Admin, RheaClient } from "@rhea/client";
import { FEATURE_LEVEL } from "@rhea/proto";
import type { Target } from "../environment.js";
import { rheactl } from "../testing/command-run.js";
import { fakeClient } from "../testing/fake-client.js";

// Compiling the command on demand would count against the first test's timeout.
await Promise.all([import("./restore.js"), import("@rhea/resources/data")]);

const FIXTURE = new URL("../../../backup/src/repository/fixtures/format-1", import.meta.url).href;

/**
 * Restores the prefix "a" into a cluster whose only key was written after the backup, and after its first `emptyScans`
 * scans.
 */
async function restore(
  flags: string,
  input: string,
  isTerminal: boolean,
  emptyScans = 0,
  more: (readonly [string, Buffer])[] = [],
  scope = "--prefix a",
) {
  const values = new Map<string, Buffer>([["a-later", Buffer.from("1")], ...more]);
  const client = {
    ...fakeClient(values),
    scan: async ({ prefix = Buffer.alloc(0) }) =>
      (emptyScans-- > 0 ? [] : [...values])
        .filter(([key]) => key.startsWith(String(prefix)))
        .map(([key, value]) => ({ key: Buffer.from(key), value })),
    containsKey: async (key: Buffer) => values.has(String(key)),
    deleteAll: async (keys: Buffer[]) => keys.forEach((key) => values.delete(String(key))),
    admin: {
      clusterInfo: async () => ({
        clusterId: 7,
        bootstrappedAt: 1,
        featureLevel: FEATURE_LEVEL,
        restore: null,
        restoreEpochs: [5],
      }),
      keyspaces: { names: async () => [] },
      newRestoreEpoch: async () => 5,
      claimRestore: async () => undefined,
      releaseRestore: async () => undefined,
    },
  } as unknown as RheaClient;
  const targets: Target[] = [];
  const connect = async (target: Target) => {
    targets.push(target);
    return client;
  };
  const environment = { isTerminal, stdin: Readable.from([input]), connect };
  const result = await rheactl(`restore --from ${FIXTURE} --at 2023-11-14T22:13:21Z ${scope} ${flags}`, environment);
  return { ...result, targets, keys: [...values.keys()] };
}

describe("rheactl restore", () => {
  it("shows the changes before it asks, and restores after yes", async () => {
    const { code, err, keys } = await restore("--replace", "yes\n", true);
    assert.match(err, /1 added, 0 changed, 1 deleted.*\+ a\n +- a-later\n.* is LOST\n/s);
    assert.match(err, /if it is interrupted, run it again with --id \S+\nType yes to restore: /);
    assert.deepEqual([code, keys], [0, ["a"]]);
  });

  it("inspects the target with --timeout, and writes with five minutes and no load shedding", async () => {
    const [inspecting, writing] = (await restore("--replace --yes", "", false)).targets;
    assert.deepEqual([inspecting?.timeoutMs, writing?.timeoutMs, writing?.maxOutstanding], [10_000, 300_000, 1 << 20]);
  });

  it("writes with the epoch that it has taken", async () => {
    assert.equal((await restore("--replace --yes", "", false)).targets.at(-1)?.restoreEpoch, 5);
  });

  it("fails for a key that is neither in the backup nor in the cluster", async () => {
    const { code, err } = await restore("--yes", "", false, 0, [], "--key misspelt");
    assert.match(err, /NOT_FOUND: key "misspelt" did not exist at .* check its spelling/);
    assert.notEqual(code, 0);
  });

  it("changes nothing after any other answer", async () => {
    for (const answer of ["no\n", "y\n", "\n", ""]) {
      const { code, err, keys } = await restore("--replace", answer, true);
      assert.match(err, /Type yes.*nothing was changed/s);
      assert.notEqual(code, 0);
      assert.deepEqual(keys, ["a-later"]);
    }
  });

  it("does not ask without a terminal, and needs --yes there", async () => {
    const [refused, confirmed] = [
      await restore("--replace", "yes\n", false),
      await restore("--replace --yes", "", false),
    ];
    assert.match(refused.err, /nothing was changed.*--yes/);
    assert.doesNotMatch(refused.err + confirmed.err, /Type yes/);
    assert.notEqual(refused.code, 0);
    assert.deepEqual([refused.keys, confirmed.code, confirmed.keys], [["a-later"], 0, ["a"]]);
  });

  it("refuses a target that has got data since it was inspected", async () => {
    const { err, keys } = await restore("--yes", "", false, 1);
    assert.match(err, /Point:.*ALREADY_EXISTS: prefix "a" has data/s);
    assert.deepEqual(keys, ["a-later"]);
  });

  it("warns of the RheaData objects whose prefix it overlaps", async () => {
    const inventory = (manager: string) =>
      Buffer.from(
        JSON.stringify({ sequence: 1, generation: 1, manager, salt: "", digest: "", keys: [], secretKeys: [] }),
      );
    const managers = { "@outer": "rheactl", "a/b/@inner": "rheactl", "a/@deleted": "", "b/@other": "rheactl" };
    const records = Object.entries(managers).map(([key, manager]) => [`.rheadata/${key}`, inventory(manager)] as const);
    const { err } = await restore("--replace --dry-run", "", false, 0, records);
    assert.deepEqual(err.match(/RheaData \w+/g), ["RheaData outer", "RheaData inner"]);
  });

  it("refuses --bootstrap with flags that it would ignore", async () => {
    for (const [flags, message] of [
      ["--supersede-cluster 7", /needs --bootstrap/],
      ["--bootstrap empty --id p", /restores nothing/],
      ["--bootstrap always", /if-exists, empty/],
      ["--bootstrap if-exists --prefix a", /--bootstrap.*--prefix/],
    ] as const)
      assert.match((await rheactl(`restore --from ${FIXTURE} ${flags}`, {})).err, message);
  });

  it("aborts a restore only when confirmed, and with no other flag", async () => {
    const ended: unknown[] = [];
    const admin = {
      clusterInfo: async () => ({ restore: ended.length === 0 ? { backup: "one" } : null }),
      endRestore: async (...given: unknown[]) => void ended.push(given),
      close: () => undefined,
    } as unknown as Admin;
    const run = (flags: string) => rheactl(`restore ${flags}`, { connectAdmin: async () => admin });
    assert.match((await run("--yes")).err, /--from is required/);
    assert.match((await run("--abort")).err, /undoes nothing.*not confirmed/s);
    assert.match((await run("--abort --yes --dry-run")).err, /--abort.*--dry-run/);
    assert.match((await run("--abort --yes")).out, /aborted/);
    assert.match((await run("--abort --yes")).out, /no restore is pending/);
    assert.deepEqual(ended, [["", { force: true }]]);
  });

  it("refuses a dry run as it refuses the command", async () => {
    for (const scope of ["--prefix a", "--prefix a --strip-prefix", "--prefix b --to-prefix a", "--all"]) {
      const [dry, real] = [
        await restore("--dry-run", "", false, 0, [], scope),
        await restore("--yes", "", false, 0, [], scope),
      ];
      assert.match(dry.err, /^error ALREADY_EXISTS/);
      assert.deepEqual([dry.code, dry.out, dry.err], [real.code, real.out, real.err]);
    }
  });

  it("replaces a whole cluster only if that is named", async () => {
    for (const flag of ["--yes", "--dry-run"]) {
      const { err, keys } = await restore(flag, "", false, 0, [], "--replace");
      assert.match(err, /the cluster has data.*--whole-cluster with --replace/);
      assert.deepEqual(keys, ["a-later"]);
    }
    assert.match((await restore("--whole-cluster", "", false)).err, /--whole-cluster.*--prefix/);
  });

  it("changes nothing in a dry run, even with --yes", async () => {
    const { code, out, keys } = await restore("--replace --dry-run --yes -o json", "", false);
    const { examples } = JSON.parse(out) as { examples: unknown };
    assert.deepEqual([code, keys, examples], [0, ["a-later"], { added: ["a"], changed: [], deleted: ["a-later"] }]);
  });
});
