/**
 * This build opens the data and restores the backup of every release. Each wrote its archive in `releases/fixtures`
 * itself, and was killed with entries in its log that its engine lacks.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { withClosers } from "@rhea/common";
import { FEATURE_LEVEL } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { killAll, PROGRAMS, run, until } from "./harness/process.js";
import {
  FIRST_DELETED,
  FIXTURES,
  HISTORY,
  KEYSPACE,
  ROWS,
  SEQUENCE,
  WAIT_MS,
  startCluster,
} from "./releases/contents.js";

const WITHOUT_KEYSPACES = ["e16a1641"];
const WITHOUT_BACKUPS = ["e16a1641", "656cb410"];

async function assertWhole(kv: RheaClient, hasKeyspace: boolean): Promise<void> {
  const rows = (await kv.scan({})).map(({ key, value }) => ({ key: String(key), value: String(value) }));
  assert.deepEqual(rows, ROWS.slice(0, FIRST_DELETED));
  if (!hasKeyspace) return;
  const keyspace = await kv.admin.keyspaces.describe(KEYSPACE.name);
  assert.deepEqual([keyspace?.keys, (keyspace?.revision ?? 0) >= KEYSPACE.revision], [KEYSPACE.keys, true]);
}

const hasHistory = (archive: string): boolean => archive.localeCompare("0.6", "en", { numeric: true }) >= 0;

async function assertHistory(kv: RheaClient): Promise<void> {
  for (const key of HISTORY.keys) {
    const values = (await kv.history(key)).map(({ value }) => String(value)).reverse();
    assert.deepEqual(values.slice(0, 3), [...HISTORY.earlier, ROWS.find((row) => row.key === key)?.value]);
  }
}

describe("the data of a release", function () {
  this.timeout(3 * WAIT_MS);
  afterEach(killAll);
  const inFolder = folderPerTest();

  async function rheactl(...args: string[]): Promise<string> {
    const { code, out, err } = await run(PROGRAMS.rheactl, args, { timeoutMs: WAIT_MS });
    assert.equal(code, 0, err);
    return out;
  }

  for (const archive of readdirSync(FIXTURES))
    it(`open whole after a crash, and are restored from its backup: ${archive}`, () =>
      withClosers(async (closers) => {
        const isOneOf = (commits: readonly string[]) => commits.some((commit) => archive.includes(commit));
        execFileSync("tar", ["-xzf", join(FIXTURES, archive), "-C", inFolder()]);
        const { pd } = await startCluster(PROGRAMS, inFolder());
        const kv = closers.keep(await connect({ pd: [pd.address], timeoutMs: WAIT_MS }));
        await assertWhole(kv, !isOneOf(WITHOUT_KEYSPACES));
        if (hasHistory(archive)) await assertHistory(kv);
        // Unpacked files are copies, so sequences skip a round margin.
        assert.equal((await kv.getSequence(SEQUENCE.key, 1)).start % 1_000, 2 * SEQUENCE.step);
        const isUpgraded = async () => (await kv.admin.clusterInfo()).featureLevel === FEATURE_LEVEL;
        await until("the new feature level is active", isUpgraded, WAIT_MS);
        assert.ok((await kv.atomic().delete("k1000").put("z", "").commit()).ok);

        assert.equal(existsSync(inFolder("backup")), !isOneOf(WITHOUT_BACKUPS));
        if (!isOneOf(WITHOUT_BACKUPS)) {
          await rheactl(
            "--pd",
            pd.address,
            "restore",
            "--from",
            inFolder("backup"),
            "--whole-cluster",
            "--replace",
            "--yes",
          );
          await assertWhole(kv, true);
          if (hasHistory(archive)) await assertHistory(kv);
        }
        await closers.close();
      }));

  for (const archive of readdirSync(FIXTURES).filter(hasHistory))
    it(`give a new cluster every version from their backup: ${archive}`, () =>
      withClosers(async (closers) => {
        execFileSync("tar", ["-xzf", join(FIXTURES, archive), "-C", inFolder()]);
        const { pd } = await startCluster(PROGRAMS, inFolder("new"));
        await rheactl("--pd", pd.address, "restore", "--from", inFolder("backup"), "--yes");
        await assertHistory(closers.keep(await connect({ pd: [pd.address], timeoutMs: WAIT_MS })));
        await closers.close();
      }));
});
