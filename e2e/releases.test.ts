/** This build opens the data of every release, and serves its client. Each release is built from the history, once. */
import assert from "node:assert/strict";
import { fileURLToPath, pathToFileURL } from "node:url";
import { connect } from "@rhea/client/env-node";
import { withClosers } from "@rhea/common";
import { FEATURE_LEVEL } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { killAll, launch, PROGRAMS, run, until } from "./harness/process.js";

const RELEASES = ["e16a1641", "656cb410", "36656d43", "0f97fa44", "b3dffb25", "e3aaf4e4"];
const CHECK_OUT = fileURLToPath(new URL("../images/check-out.mjs", import.meta.url));
const WAIT_MS = 120_000;
const ROWS = Array.from({ length: 500 }, (_, at) => ({ key: `k${1_000 + at}`, value: String(at).repeat(100) }));

describe("the data and the client of a release", function () {
  this.timeout(10 * WAIT_MS);
  afterEach(killAll);
  const inFolder = folderPerTest();

  async function start(program: string, name: string, ...flags: string[]) {
    const process = launch(program, [
      ...["--name", name, "--data-dir", inFolder(name), "--cluster-id", "1"],
      ...["--address", "127.0.0.1:0", "--status-address", "127.0.0.1:0", ...flags],
    ]);
    const [, address = "", status = ""] = await process.says(/ready: .*address (\S+), status (\S+)/, WAIT_MS);
    return { address, status };
  }

  async function startCluster(programs: { readonly pd: string; readonly store: string }) {
    const { address } = await start(programs.pd, "pd");
    const { status } = await start(programs.store, "store", "--pd", address);
    return { options: { pd: [address], timeoutMs: WAIT_MS }, metrics: `http://${status}/metrics` };
  }

  for (const release of RELEASES)
    it(`work after a crash and an upgrade from ${release} @long`, () =>
      withClosers(async (closers) => {
        const built = await run(CHECK_OUT, [release, inFolder("old")], { timeoutMs: 5 * WAIT_MS });
        assert.equal(built.code, 0, built.err);
        const entry = pathToFileURL(inFolder("old/client/dist/env-node/index.js"));
        const old = (await import(entry.href)) as { connect: typeof connect };
        const programOf = (name: string) => inFolder(`old/${name}/dist/bin/rhea-${name}.js`);
        const before = await startCluster({ pd: programOf("pd"), store: programOf("store") });
        const writer = closers.keep(await old.connect(before.options));
        await writer.putAll(ROWS);
        await writer.deleteRange("k1400", "l");
        let { end } = await writer.getSequence("ids", 7);
        await writer.close();
        await killAll();

        const { options, metrics } = await startCluster(PROGRAMS);
        const isUpgraded = async () => (await (await fetch(metrics)).text()).includes(`feature_level ${FEATURE_LEVEL}`);
        await until("the new feature level is active", isUpgraded, WAIT_MS);
        for (const open of [old.connect, connect]) {
          const kv = closers.keep(await open(options));
          const rows = (await kv.scan({})).map(({ key, value }) => ({ key: String(key), value: String(value) }));
          assert.deepEqual(rows, ROWS.slice(0, 400));
          assert.equal((await kv.getSequence("ids", 1)).start, end++);
          await kv.put("a", "1");
          assert.equal(await kv.compareAndPut("a", "1", "2"), true);
          assert.equal(String(await kv.get("a")), "2");
          await kv.delete("a");
        }
        await closers.close();
      }));
});
