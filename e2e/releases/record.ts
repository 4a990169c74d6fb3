/**
 * Builds a release, lets it write the data of `contents.ts`, and saves its directories and a backup in `fixtures`:
 *
 *     node --conditions=rhea-source --import=tsx e2e/releases/record.ts VERSION COMMIT
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { RheaClient } from "@rhea/client";
import type { connect } from "@rhea/client/env-node";
import { toBytes, type policyCallsOf } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { inClone } from "../harness/page.js";
import { killAll, run } from "../harness/process.js";
import {
  FIRST_DELETED,
  FIXTURES,
  HISTORY,
  KEYSPACE,
  ROWS,
  SEQUENCE,
  SPLIT_KEY,
  WAIT_MS,
  startCluster,
} from "./contents.js";

const TEN_YEARS_MS = 3_650 * 86_400_000;

async function writeKeyspace({ admin: { keyspaces } }: RheaClient): Promise<void> {
  const created = await keyspaces.create(KEYSPACE.name, { forLoading: true });
  const keys = Array.from({ length: KEYSPACE.keys }, (_, at) =>
    toBytes(KeyValue, { key: Buffer.from(`e${at}`), createRevision: 2, modRevision: 2 + at, version: 1 }),
  );
  await keyspaces.load(created, { keys });
  await keyspaces.open(created, KEYSPACE.revision);
}

/** Does nothing for a release without history. */
async function writeHistory(kv: RheaClient, release: string, key: string): Promise<void> {
  // The sources, which the release's client has loaded under the condition `rhea-source`.
  const proto = (await import(pathToFileURL(join(release, "proto/src/index.ts")).href)) as {
    policyCallsOf?: typeof policyCallsOf;
  };
  if (proto.policyCallsOf === undefined) return;
  await proto.policyCallsOf(kv).set({ prefix: key, name: "kept", history: { versions: 10, maxAgeMs: TEN_YEARS_MS } });
  for (const value of HISTORY.earlier) await kv.put(key, value);
}

/** Returns the folder to archive. */
async function record(folder: string, commit: string): Promise<string> {
  const old = join(folder, "release");
  execFileSync(process.execPath, [inClone("images/check-out.mjs"), commit, old], { stdio: "inherit" });
  const release = (await import(pathToFileURL(join(old, "client/dist/env-node/index.js")).href)) as {
    connect: typeof connect;
  };
  const programOf = (name: string) => join(old, `${name}/dist/bin/rhea-${name}.js`);
  const programs = { pd: programOf("pd"), store: programOf("store") };
  const first = await startCluster(programs, folder);
  let { pd } = first;
  const rheactl = (...args: string[]) =>
    run(join(old, "cli/dist/bin/rheactl.js"), ["--pd", pd.address, ...args], { timeoutMs: WAIT_MS });
  const kv = await release.connect({ pd: [pd.address], timeoutMs: WAIT_MS });
  await writeHistory(kv, old, HISTORY.keys[0]);
  await kv.putAll(ROWS.slice(0, ROWS.length / 2));
  // A restart makes LevelDB write a table.
  await first.store.process.stop("SIGTERM");
  const store = await first.startStore();
  await kv.getSequence(SEQUENCE.key, SEQUENCE.step);
  const [region = ""] = /\d+/.exec((await rheactl("regions")).out.split("\n")[1] ?? "") ?? [];
  const split = await rheactl("split", region, "--key", SPLIT_KEY);
  assert.equal(split.code, 0, split.err);
  if ("admin" in kv && "keyspaces" in kv.admin) await writeKeyspace(kv);
  const hasBackups = /^\s+backup\b/m.test((await rheactl("--help")).out);

  // LevelDB is not synced with the log, so a power cut can take it back to this state.
  const [engine, earlier] = [join(folder, "store/data/leveldb"), join(folder, "earlier")];
  store.process.kill("SIGSTOP");
  cpSync(engine, earlier, { recursive: true });
  store.process.kill("SIGCONT");
  await writeHistory(kv, old, HISTORY.keys[1]);
  await kv.putAll(ROWS.slice(ROWS.length / 2));
  await kv.deleteRange(ROWS[FIRST_DELETED]?.key ?? "", "l");
  await kv.getSequence(SEQUENCE.key, SEQUENCE.step);
  // At once, before the store syncs its engine and compacts its log.
  await killAll();
  await kv.close();
  rmSync(engine, { recursive: true });
  renameSync(earlier, engine);
  const saved = join(folder, "saved");
  for (const name of ["pd", "store"]) cpSync(join(folder, name), join(saved, name), { recursive: true });
  if (!hasBackups) return saved;
  ({ pd } = await startCluster(programs, folder));
  const backup = await rheactl("backup", "run", "--once", "--to", join(saved, "backup"));
  assert.equal(backup.code, 0, backup.err);
  return saved;
}

const [version, commit] = process.argv.slice(2);
assert(version !== undefined && commit !== undefined, "usage: record.ts VERSION COMMIT");
const folder = mkdtempSync(join(tmpdir(), "rhea-release-"));
try {
  const archive = join(FIXTURES, `${version}-${commit}.tar.gz`);
  // LevelDB's LOG names the folder that it was in.
  const options = ["--sparse", "--owner=0", "--group=0", "--exclude=LOG", "--exclude=LOG.old"];
  execFileSync("tar", ["-czf", archive, ...options, "-C", await record(folder, commit), "."]);
} finally {
  await killAll();
  rmSync(folder, { recursive: true, force: true });
}
