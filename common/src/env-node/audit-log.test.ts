import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { AuditCounts, AuditEvent } from "../audit/event.js";
import { silentLogger } from "../logger.js";
import { openAuditLog, type ProcessAuditLog } from "./audit-log.js";

const OPTIONS = { server: "s", logger: silentLogger };
const PUT: AuditEvent = { api: "native", user: "ada", address: "c:1", operation: "put", outcome: "ok" };
const revisionsIn = (lines: string) =>
  lines
    .split("\n")
    .slice(0, -1)
    .map((line) => (JSON.parse(line) as AuditEvent).revision);
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at);

/** Each line has about 4 KB. */
async function record(log: ProcessAuditLog, count: number): Promise<void> {
  for (const revision of upTo(count)) log.record({ ...PUT, keys: [Buffer.alloc(4_000, "k")], revision });
  await log.flush();
}

describe("the audit log", function () {
  this.timeout(60_000);
  let folder: string;
  let file: string;
  const open = (reserve = { directories: [folder], bytes: 0 }) =>
    openAuditLog({ "audit.enabled": true, "audit.file": file, "audit.maxBytes": 1 << 20 }, { ...OPTIONS, reserve }) ??
    assert.fail("off");

  /** Records as {@link record} does, in a process that prints its counts to standard error and exits. */
  function recordInChild(count: number, config: object = {}, shellPrefix = "") {
    const script = `
      import { openAuditLog } from ${JSON.stringify(import.meta.url.replace(".test.", "."))};
      const config = { "audit.enabled": true, ...${JSON.stringify(config)} };
      const log = openAuditLog(config, { server: "s", logger: { isEnabled: () => false } });
      for (let revision = 0; revision < ${count}; revision++) log.record({ keys: [Buffer.alloc(4000, "k")], revision });
      await log.flush();
      console.error(JSON.stringify(log.counts));
      process.exit(0);`;
    const loader = import.meta.url.endsWith(".ts") ? ["--import=tsx"] : [];
    const node = [process.execPath, ...loader, "--no-warnings", "--input-type=module", "--eval", script];
    const child = spawn("sh", ["-c", `${shellPrefix} exec "$@"`, "sh", ...node], {
      env: { ...process.env, TSX_DISABLE_CACHE: "1" },
    });
    const counts = Promise.all([text(child.stderr), once(child, "exit")]).then(
      ([said]) => JSON.parse(said) as AuditCounts,
    );
    return { stdout: child.stdout, counts };
  }

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "rhea-audit-"));
    file = join(folder, "audit.jsonl");
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it("is off by default, and refuses settings that would have no effect", () => {
    assert.equal(openAuditLog({}, OPTIONS), undefined);
    assert.throws(() => openAuditLog({ "audit.file": file }, OPTIONS), /needs audit.enabled/);
    assert.throws(
      () => openAuditLog({ "audit.enabled": true, "audit.maxBytes": 1 << 20 }, OPTIONS),
      /needs audit.file/,
    );
    mkdirSync(file);
    assert.throws(open, { code: "INVALID_CONFIG", message: /not a regular file/ });
  });

  it("appends across restarts, to a private file", async () => {
    await record(open(), 2);
    await record(open(), 1);
    assert.deepEqual(revisionsIn(readFileSync(file, "utf8")), [0, 1, 0]);
    assert.equal(statSync(file).mode & 0o777, 0o600);
  });

  it("keeps the newest lines within maxBytes", async () => {
    await record(open(), 600);
    assert.deepEqual(readdirSync(folder), ["audit.jsonl", "audit.jsonl.1"]);
    const kept = readFileSync(`${file}.1`, "utf8") + readFileSync(file, "utf8");
    assert.ok(kept.length > 1 << 19 && kept.length <= 1 << 20, String(kept.length));
    assert.deepEqual(revisionsIn(kept), upTo(600).slice(-revisionsIn(kept).length));
  });

  it("counts what a broken file loses, and recovers each time", async () => {
    const log = open();
    for (const round of [1, 2]) {
      rmSync(folder, { recursive: true });
      await record(log, 3);
      mkdirSync(folder);
      await record(log, 1);
      assert.deepEqual(log.counts, { written: round, dropped: 3 * round });
    }
  });

  it("leaves the reserve free, but only on the data volume", async () => {
    const logs = [[folder], []].map((directories) => open({ directories, bytes: Number.MAX_SAFE_INTEGER }));
    for (const log of logs) await record(log, 1);
    assert.deepEqual(
      logs.map(({ counts }) => counts.dropped),
      [1, 0],
    );
  });

  it("leaves no half line in a file that cannot grow @slow", async () => {
    await record(open(), 1);
    assert.deepEqual(await recordInChild(50, { "audit.file": file }, "ulimit -f 64;").counts, {
      written: 0,
      dropped: 50,
    });
    assert.match(readFileSync(file, "utf8"), /^[^\n]+\n$/);
  });

  it("flushes more than a pipe holds before the exit @slow", async () => {
    const { stdout, counts } = recordInChild(200);
    assert.deepEqual(revisionsIn(await text(stdout)), upTo(200));
    assert.deepEqual(await counts, { written: 200, dropped: 0 });
  });

  it("holds 8 MiB for a pipe that nobody reads, and lets the process exit @slow", async () => {
    const { written, dropped } = await recordInChild(5_000).counts;
    assert.equal(written, 0);
    assert.ok(dropped > 2_900 && dropped < 3_000, String(dropped));
  });

  it("survives a closed pipe @slow", async () => {
    const { stdout, counts } = recordInChild(10);
    stdout.destroy();
    assert.deepEqual(await counts, { written: 0, dropped: 10 });
  });
});
