/** `rheactl offline` on logs and on the directory of a real store. Runs the built programs. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as offline from "@rhea/cli/offline";
import { rheactl as runCommand } from "@rhea/cli/testing";
import { silentLogger } from "@rhea/common";
import { nodeClock, nodeDisk } from "@rhea/common/env-node";
import { openLog } from "@rhea/raft";
import { openLevelKv } from "@rhea/store/env-node";
import { folderPerTest } from "@rhea/testkit";
import { startLoneStore } from "./harness/members.js";
import { killAll } from "./harness/process.js";

const rheactl = (...args: string[]) => runCommand(args, { env: {}, offline: async () => offline });

const open = (directory: string) =>
  openLog({ disk: nodeDisk, directory, clock: nodeClock, logger: silentLogger, onFailed: assert.ifError });

describe("rheactl offline log", function () {
  this.timeout(30_000);
  afterEach(killAll);
  const at = folderPerTest();
  const directory = (): string => at("log");
  const segment = (): string => join(directory(), "0000000000000001.wal");
  const contents = (folder: string): unknown =>
    readdirSync(folder)
      .sort()
      .map((name) => [name, statSync(join(folder, name)).size, statSync(join(folder, name)).mtimeMs]);

  beforeEach(async () => {
    const log = await open(directory());
    const made = (index: number, data: string) => ({
      term: 2,
      index,
      type: "normal" as const,
      data: Buffer.from(data),
    });
    for (const groupId of [7, 8]) {
      await log.append([{ kind: "created", groupId, peerId: groupId * 10, index: 0, term: 0 }]);
      const entries = [1, 2, 3].map((index) => made(index, `group ${groupId} entry ${index}`));
      await log.append([{ kind: "entries", groupId, entries }]);
    }
    await log.append([{ kind: "hardState", groupId: 7, hardState: { term: 2, vote: 70, commit: 3 } }]);
    await log.close();
  });

  const flip = (text: string): number => {
    const bytes = readFileSync(segment());
    const offset = bytes.indexOf(text);
    bytes[offset] = (bytes[offset] ?? 0) ^ 1;
    writeFileSync(segment(), bytes);
    return offset;
  };

  it("verify says that a healthy log is healthy", async () => {
    const before = contents(directory());
    const { code, out, err } = await rheactl("offline", "log", "verify", directory());
    assert.equal(code, 0, err);
    assert.match(out, /0001\.wal\s.*\s6\s+0\s+0\s+2/);
    assert.match(out, /would keep 2 of 2 groups; the log was closed cleanly/);
    assert.deepEqual(contents(directory()), before);
  });

  it("verify and dump name damage with file, offset, frame and group, change nothing, and end with exit code 6", async () => {
    const flipped = flip("group 8 entry 2");
    const before = contents(directory());
    const verified = await rheactl("offline", "log", "verify", directory());
    assert.equal(verified.code, 6, verified.err);
    const [, offset] = /damage: .*0001\.wal offset (\d+): frame 4 is damaged/.exec(verified.out) ?? [];
    assert.ok(Number(offset) > 0 && Number(offset) < flipped, verified.out);
    assert.match(verified.err, /^error CORRUPTION: 1 groups are refused: group 8: .*0001\.wal offset \d+/);
    const json = await rheactl("-o", "json", "offline", "log", "verify", directory());
    const verdict = JSON.parse(json.out) as { condemned: { groupId: number; peerId: number }[]; refusal: unknown };
    assert.deepEqual(
      verdict.condemned.map(({ groupId, peerId }) => [groupId, peerId]),
      [[8, 80]],
    );
    assert.equal(verdict.refusal, null);
    const dumped = await rheactl("offline", "log", "dump", directory());
    assert.equal(dumped.code, 6);
    assert.match(dumped.out, /frame 4, \d+ bytes, durable 3, DAMAGED\n.*group 8 entry 1 .*\n.*DAMAGED record/);
    assert.match(dumped.err, /0001\.wal offset \d+: frame 4 is damaged/);
    assert.deepEqual(contents(directory()), before);
  });

  it("verify tells when an open would refuse the whole store, and when it would only cut a torn end", async () => {
    const bytes = readFileSync(segment());
    rmSync(join(directory(), "durable.mark"));
    writeFileSync(segment(), bytes.subarray(0, -5));
    const torn = await rheactl("offline", "log", "verify", directory());
    assert.equal(torn.code, 0, torn.err);
    assert.match(torn.out, /open would: .*cut at offset \d+/);
    writeFileSync(segment(), bytes.subarray(0, 30));
    assert.equal((await rheactl("offline", "log", "dump", directory())).code, 6);
    flip("RHSG");
    const refused = await rheactl("offline", "log", "verify", directory());
    assert.match(refused.out, /would keep 0 of 0 groups|refuse the store/);
  });

  it("dump shows one group's records and a range of entries", async () => {
    const { code, out } = await rheactl("offline", "log", "dump", directory(), "--group", "7", "--from", "2", "--json");
    assert.equal(code, 0);
    const records = out
      .trim()
      .split("\n")
      .flatMap(
        (line) => (JSON.parse(line) as { records?: { kind: string; entry?: { index: number } }[] }).records ?? [],
      );
    assert.deepEqual(
      records.map(({ kind, entry }) => (entry === undefined ? kind : entry.index)),
      ["created", 2, 3, "hardState"],
    );
    assert.equal((await rheactl("offline", "log", "dump", directory(), "--group", "x")).code, 2);
    assert.equal((await rheactl("offline", "log", "verify", at())).code, 1);
  });

  it("refuses while the store runs, and reads its log when it is stopped", async () => {
    const dataDir = at("one");
    mkdirSync(dataDir);
    const { store, kv: client } = await startLoneStore(dataDir, at("pd.json"));
    await client.put("a", "1");
    await client.close();
    for (const dir of [dataDir, join(dataDir, "log")]) {
      for (const command of ["verify", "dump"]) {
        const { code, out, err } = await rheactl("offline", "log", command, dir);
        assert.equal(code, 3, out + err);
        assert.match(err, /LOCKED: .*a store process is using it/);
      }
    }
    await store.stop("SIGTERM");
    const { code, out } = await rheactl("offline", "log", "verify", dataDir);
    assert.equal(code, 0, out);
    assert.match(out, /would keep 1 of 1 groups; the log was closed cleanly/);
    assert.ok(!out.includes("No lock was found"));
  });

  for (const engine of ["leveldb", "memory"]) {
    it(`verifies the data of a stopped store and lists its regions, sound and damaged, and changes nothing (${engine})`, async () => {
      const dataDir = at("one");
      const { store, kv: client } = await startLoneStore(dataDir, at("pd.json"), "--engine", engine);
      await client.put("a", "the first value");
      await client.put("b", "the second value");
      await client.close();
      const verify = (...more: string[]) => rheactl("offline", "data", "verify", dataDir, ...more);
      const list = (...more: string[]) => rheactl("offline", "region", "list", dataDir, ...more);
      assert.deepEqual([(await verify()).code, (await list()).code], [3, 3]);
      await store.stop("SIGTERM");
      const files = join(dataDir, "data", engine);
      // An open moves LevelDB's log into a table.
      if (engine === "leveldb") await (await openLevelKv({ directory: files, compression: false })).close();
      const everything = () =>
        readdirSync(dataDir, { recursive: true, encoding: "utf8" }).map((name) => {
          const stat = statSync(join(dataDir, name));
          return [
            name,
            stat.mtimeMs,
            stat.isFile() && stat.size < 1 << 20 ? readFileSync(join(dataDir, name), "hex") : stat.size,
          ];
        });
      const before = everything();
      const sound = "Checked: regions 1, kept 0, rows 2, changelog chunks 0. No damage was found.\n";
      assert.deepEqual(await verify(), { code: 0, out: sound, err: "" });
      assert.match((await list()).out, /^ 3 +4 +1\.1 +2 +\d+ +(\d+) +\1 .* live$/m);
      assert.deepEqual(everything(), before);

      const name = readdirSync(files).find((each) => /\.ldb$|^journal/.test(each)) ?? "";
      const bytes = readFileSync(join(files, name));
      bytes.write("T", engine === "leveldb" ? bytes.indexOf("the second value") : 20);
      writeFileSync(join(files, name), bytes);
      const damaged = await verify();
      assert.equal(damaged.code, 6);
      if (engine === "leveldb")
        assert.match(
          damaged.out,
          /^store: table \d+\.ldb is damaged in 1 of its blocks\n.*\nregion 3: a value is damaged: "b"\n/,
        );
      else
        assert.ok(
          damaged.out.startsWith(`store: its engine does not open (${join(files, name)}: bad frame`),
          damaged.out,
        );

      for (const each of readdirSync(files)) if (each !== "LOCK") rmSync(join(files, each));
      const { findings } = JSON.parse((await verify("-o", "json")).out) as { findings: { id: number; what: string }[] };
      assert.match(findings.map(({ id, what }) => `${id}: ${what}`).join(), /^3: .* its data is gone$/);
      assert.match((await list("-o", "yaml")).out, /state: "damaged"/);
      rmSync(join(dataDir, "log"), { recursive: true });
      assert.match((await verify()).err, /not compared with the log/);
    });

    it(`lists and exports the data of a stopped store, and changes nothing (${engine})`, async () => {
      const dataDir = at("one");
      const { store, kv: client } = await startLoneStore(dataDir, at("pd.json"), "--engine", engine);
      await client.put("a", "1");
      await client.put("b", Buffer.from([0xff]));
      await client.getSequence("s", 3);
      await client.close();
      assert.equal((await rheactl("offline", "data", "list", dataDir)).code, 3);
      await store.stop("SIGTERM");
      const before = contents(join(dataDir, "data", engine));
      const list = await rheactl("offline", "data", "list", dataDir);
      assert.match(list.out, /^region +3 +3 +4 +1\.1 /m, list.err);
      const { out, err } = await rheactl("offline", "data", "export", dataDir, "region", "3");
      assert.match(out, /^\{"key":"a","value":"1","counters":\{"time":"20.*"revision":[1-9]/);
      assert.equal(
        out.replace(/,"counters":.*?\}/, ""),
        '{"key":"a","value":"1"}\n{"key":"b","valueBase64":"/w=="}\n{"sequence":"s","next":3}\n',
      );
      assert.equal(err, "");
      assert.equal((await rheactl("offline", "data", "export", dataDir, "kept", "3")).code, 1);
      assert.deepEqual(contents(join(dataDir, "data", engine)), before);
      const killed = await open(join(dataDir, "log"));
      const { lastIndex = 0, hardState } = killed.group(3) ?? {};
      const entry = {
        index: lastIndex + 1,
        term: hardState?.term ?? 0,
        type: "normal" as const,
        data: Buffer.from("new"),
      };
      await killed.append([{ kind: "entries", groupId: 3, entries: [entry] }]);
      await killed.close();
      const again = await rheactl("offline", "data", "export", dataDir, "region", "3");
      assert.deepEqual([again.code, again.out], [1, out]);
      assert.match(again.err, /OPERATION_REFUSED.*may lack acknowledged writes: the data ends at entry/);
      const logless = await rheactl("offline", "data", "export", dataDir, "region", "3", "--log-dir", at("absent"));
      assert.match(logless.err, /OPERATION_REFUSED.*may lack acknowledged writes: there is no log/);
      if (engine !== "leveldb") return;
      const kv = await openLevelKv({ directory: join(dataDir, "data", engine) });
      await kv.clearRange("Lm", "Lm\0\0\0\0\0\0\0\x02");
      await kv.close();
      const holed = await rheactl("offline", "data", "export", dataDir, "region", "3");
      assert.equal(holed.out, out);
      assert.match(holed.err, /CORRUPTION.*the key-value engine has lost writes/);
    });
  }
});
