/** Applications with the packed `@rhea/embedded`, outside the clone, under a PD and a checked load. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { Closers, VERSION } from "@rhea/common";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { killAll, launch, run, until, type Running } from "./harness/process.js";
import { INSTALL, NO_REGISTRY, packedTarballs } from "./harness/release.js";
import { untilReplicated } from "./harness/tls-cluster.js";

const WAIT_MS = 120_000;

/** Writes a key for each number of a shared sequence, reads it back and prints it. Any failed call ends the process. */
const APPLICATION = `
  import assert from "node:assert/strict";
  import { setTimeout as sleep } from "node:timers/promises";
  import { embed } from "@rhea/embedded";
  const kv = await embed({ ...JSON.parse(process.argv[2]), onFatal: (error) => assert.fail(error) });
  console.log("is store", kv.storeId);
  let isStopped = false;
  process.once("SIGINT", () => (isStopped = true));
  while (!isStopped) {
    const { start } = await kv.getSequence("n");
    const key = "key/" + (start % 10) + "/" + start;
    assert.equal(await kv.getAndPut(key, key), undefined);
    assert.equal(String(await kv.get(key)), key);
    console.log("wrote " + key + ";");
    await sleep(50);
  }
  await kv.close();`;

const keysOf = (node: Running): string[] => node.said().match(/(?<=wrote )[^;\n]+(?=;)/g) ?? [];
const storeIdOf = async (node: Running) => Number((await node.says(/is store (\d+)/, WAIT_MS))[1]);

async function untilAllWrite(nodes: readonly Running[]): Promise<void> {
  const writing = nodes.map((node) => {
    const wanted = keysOf(node).length + 20;
    const ended = node.ended.then(({ err }) => assert.fail(err));
    return Promise.race([ended, until("20 more writes", async () => keysOf(node).length >= wanted, WAIT_MS)]);
  });
  await Promise.all(writing);
}

async function regionsOn({ admin }: RheaClient, id: number): Promise<number> {
  const { routes } = await admin.regions();
  return routes.filter(({ region }) => region?.peers.some(({ storeId }) => storeId === id)).length;
}

describe("the packed @rhea/embedded under PD", function () {
  this.timeout(900_000);
  const closers = new Closers();
  const all: Running[] = [];
  afterEach(async function () {
    await closers.close().finally(killAll);
    if (this.currentTest?.state === "failed") for (const { ended } of all) console.log((await ended).err);
  });
  const at = folderPerTest();

  async function startPd(address: string): Promise<Running> {
    const pd = launch(at("app/node_modules/.bin/rhea-pd"), [
      ...["--name", "pd", "--data-dir", at("pd"), "--cluster-key-file", at("key"), "--region.max-keys", "100"],
      ...["--address", address, "--status-address", "127.0.0.1:0", "--initial-state", "new"],
    ]);
    all.push(pd);
    await pd.says(/ready: /, WAIT_MS);
    return pd;
  }

  /** Repeats `rheactl check` for as long as `work` runs. */
  async function checkedDuring(pd: string, work: () => Promise<void>): Promise<void> {
    const state = { isOver: false };
    const check = async (): Promise<void> => {
      while (!state.isOver) {
        const args = ["--pd", pd, "--timeout", "1m", "check", "--duration", "10s", "--clients", "2"];
        const { out, err } = await run(at("app/node_modules/.bin/rheactl"), args, { timeoutMs: WAIT_MS });
        assert.match(out, /^linearizable/, out + err);
      }
    };
    await Promise.all([check(), work().finally(() => (state.isOver = true))]);
  }

  it("splits, grows, replaces a lost disk and outlasts PD (skipped if no registry answers) @long", async function () {
    const packed = packedTarballs(at());
    mkdirSync(at("app"));
    const tarballs = ["rhea", "rhea-embedded"].map((name) => `${packed}/${name}-${VERSION}.tgz`);
    const { status, stderr } = spawnSync("npm", [...INSTALL, ...tarballs], { cwd: at("app"), encoding: "utf8" });
    if (status !== 0 && NO_REGISTRY.test(stderr)) this.skip();
    assert.equal(status, 0, stderr);
    writeFileSync(at("app/main.mjs"), APPLICATION);
    writeFileSync(at("key"), randomBytes(32));
    const [pdAddress = "", ...addresses] = await freeAddresses(5);
    const nodes: Running[] = [];
    const start = (i: number, more: object = {}): Promise<number> => {
      const serverAddress = { port: Number(addresses[i]?.split(":")[1]) };
      const options = {
        placementDriverOptions: { fake: false, pdGroupId: "pd_test--1", initialPdServerList: pdAddress },
        storeEngineOptions: { rocksDBOptions: { dbPath: at(`db-${i}`) }, serverAddress },
        clusterKeyFile: at("key"),
        failoverRetries: 11,
      };
      all.push((nodes[i] = launch(at("app/main.mjs"), [JSON.stringify({ ...options, ...more })])));
      return storeIdOf(nodes[i]);
    };

    const pd = await startPd(pdAddress);
    const [lost] = await Promise.all([start(0), start(1), start(2)]);
    const kv = closers.keep(await connect({ pd: [pdAddress], timeoutMs: WAIT_MS }));
    await checkedDuring(pdAddress, async () => {
      await untilAllWrite(nodes);
      await until("regions split", async () => (await regionsOn(kv, lost)) >= 6, WAIT_MS);
      const fourth = await start(3);
      await until("the fourth node gets regions", async () => (await regionsOn(kv, fourth)) >= 2, WAIT_MS);
      await untilReplicated(kv, WAIT_MS);

      assert.equal((await nodes[0]!.stop("SIGKILL")).code, "SIGKILL");
      rmSync(at("db-0"), { recursive: true });
      const replacement = await start(0, { replacesStore: lost });
      const isRemoved = async () => (await kv.admin.stores()).every(({ store }) => store?.storeId !== lost);
      await until("the lost store is removed", isRemoved, WAIT_MS);
      await until("its replacement gets regions", async () => (await regionsOn(kv, replacement)) > 0, WAIT_MS);
      await untilReplicated(kv, WAIT_MS);
    });

    await pd.stop("SIGKILL");
    await untilAllWrite(nodes);
    assert.equal((await nodes[1]!.stop("SIGKILL")).code, "SIGKILL");
    await start(1);
    await untilAllWrite(nodes);

    await startPd(pdAddress);
    await untilReplicated(kv, WAIT_MS);
    const written = all.flatMap(keysOf);
    assert.equal(new Set(written).size, written.length);
    assert.deepEqual((await kv.multiGet(written)).map(String), written);
    const { code, err } = await nodes[2]!.stop("SIGINT");
    assert.equal(code, 0, err);
  });
});
