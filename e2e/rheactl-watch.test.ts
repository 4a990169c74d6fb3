/** `rheactl watch` on real processes. Runs the built programs. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { rheactl } from "@rhea/cli/testing";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { suiteCluster } from "./harness/local-cluster.js";
import { killAll, launch, PROGRAMS, run, until } from "./harness/process.js";

const BEGUN = /the watch has begun/;
const positionIn = (said: string): string => /--from (p[\w-]+)/.exec(said)?.[1] ?? assert.fail(said);
const recordsIn = (said: string) =>
  said
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, unknown>);

describe("rheactl watch @long", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("watch");
  afterEach(killAll);

  it("prints changes, goes on where it has ended, and follows its reader", async () => {
    const kv = await cluster.start();
    const command = ["--pd", cluster.pd, "--timeout", "60s", "watch"];
    await namesTheOldestPosition(kv, command);
    await printsAndResumes(kv, command);
    await endsWithItsPipe(kv, command);
    await waitsForItsReader(kv, command);
  });
});

const watch = (command: readonly string[], ...args: string[]) =>
  run(PROGRAMS.rheactl, [...command, ...args], { timeoutMs: 60_000 });

async function printsAndResumes(kv: RheaClient, command: readonly string[]): Promise<void> {
  const first = launch(PROGRAMS.rheactl, [...command, "--prefix", "a/", "--previous", "--progress"]);
  await first.says(BEGUN, 60_000);
  await kv.put("a/1", "x\ty");
  await kv.put("a0", "outside");
  await kv.put("a/1", "");
  await kv.put("a/1", "z");
  await kv.delete("a/1");
  await first.says(/delete/, 60_000);
  const { code, out, err } = await first.stop("SIGINT");
  assert.equal(out, "put\ta/1\tx\\x09y\nput\ta/1\t\tx\\x09y\nput\ta/1\tz\t\ndelete\ta/1\t\tz\n");
  assert.equal(code, 130);

  await kv.put("b", "outside");
  await kv.put("a/2", Buffer.from([0xff]));
  await kv.put("a/3", "1");
  await kv.put("a/2", "2");
  const resume = ["--from", positionIn(err), "--previous", "-o", "json"];
  const second = await watch(command, ...resume, "--limit", "3", "--no-atomic");
  const records = recordsIn(second.out);
  assert.deepEqual(
    records.map(({ revision, position, ...rest }) => [typeof revision, typeof position, rest]),
    [
      { kind: "put", key: "a/2", valueBase64: "/w==" },
      { kind: "put", key: "a/3", value: "1" },
      { kind: "put", key: "a/2", value: "2", previousBase64: "/w==" },
    ].map((rest) => ["number", "string", rest]),
  );
  assert.deepEqual([second.code, positionIn(second.err)], [0, records[2]?.["position"]]);
  const third = await watch(command, "a/2", "--from", String(records[0]?.["position"]), "--limit", "1", "--base64");
  assert.equal(third.out, "put\tYS8y\tMg==\n");

  // By default a backlog is one batch, which is printed whole.
  const batch = await watch(command, ...resume, "--limit", "1");
  assert.deepEqual(
    recordsIn(batch.out).map(({ position }) => position === positionIn(batch.err)),
    [false, false, true],
  );
}

/** Comes first: the region must not have kept previous values yet. */
async function namesTheOldestPosition(kv: RheaClient, command: readonly string[]): Promise<void> {
  const from = await positionOf(kv, "c");
  await kv.put("c", "gone");
  const cut = await watch(command, "--from", from, "--previous", "-o", "json");
  const [warning, error] = recordsIn(cut.err) as [{ warning: { oldest: string } }, { error: { code: string } }];
  assert.deepEqual([cut.code, cut.out, error.error.code], [10, "", "COMPACTED"]);
  await kv.put("c", "kept");
  const rest = await watch(command, "--from", warning.warning.oldest, "--previous", "--limit", "1");
  assert.equal(rest.out, "put\tc\tkept\tgone\n");
}

async function endsWithItsPipe(kv: RheaClient, command: readonly string[]): Promise<void> {
  const from = await positionOf(kv, "d");
  await kv.put("d", "1");
  const child = spawn(process.execPath, [PROGRAMS.rheactl, ...command, "--from", from], { env: {}, timeout: 60_000 });
  child.stdout.destroy();
  assert.deepEqual(await Promise.all([text(child.stderr), once(child, "exit")]), ["", [0, null]]);
}

async function waitsForItsReader(kv: RheaClient, command: readonly string[]): Promise<void> {
  const from = await positionOf(kv, "e");
  await kv.putAll(["e1", "e2", "e3"].map((key) => ({ key, value: "v" })));
  const held: (() => void)[] = [];
  const stdout = new Writable({ highWaterMark: 1, write: (_chunk, _encoding, done) => void held.push(done) });
  const ended = rheactl([...command, "--from", from, "--limit", "3"], { env: {}, stdout, connect });
  for (let line = 0; line < 3; line++) {
    const done = await until("it prints a line", async () => held.shift(), 60_000);
    assert.equal(stdout.writableLength, "put\te1\tv\n".length);
    done();
  }
  assert.equal((await ended).code, 0);
}

async function positionOf(kv: RheaClient, prefix: string): Promise<string> {
  const begun = await kv.watch({ prefix });
  begun.close();
  return begun.position;
}
