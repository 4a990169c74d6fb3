import assert from "node:assert/strict";
import { readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RheaError, sleep } from "@rhea/common";
import { nodeScheduler } from "@rhea/common/env-node";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { freePort, folderPerSuite } from "@rhea/testkit";
import { KvCaller } from "../env-node/testing/kv-caller.js";
import { startStoreProcess, type StoreProcess } from "../env-node/testing/store-process.js";

const REGION = { regionId: 2, confVer: 1, version: 1 };

describe("three store processes with a fake PD @slow", function () {
  this.timeout(90_000);
  const root = folderPerSuite();
  let ports: number[];
  const stores = new Map<number, StoreProcess>();
  const callers = new Map<number, KvCaller>();

  const start = async (n: number, flags: Record<string, string> = {}): Promise<StoreProcess> => {
    const store = await startStoreProcess({
      name: `store-${n}`,
      address: `127.0.0.1:${ports[n - 1] ?? 0}`,
      "status-address": "127.0.0.1:0",
      "data-dir": root(`store-${n}`),
      "fake-pd": root("fake-pd.json"),
      "log-level": "error",
      "raft.tick-ms": "50",
      // One of the three keeps its data in memory: the engines may be mixed.
      engine: n === 3 ? "memory" : "leveldb",
      ...flags,
    });
    stores.set(n, store);
    callers.get(n)?.close();
    callers.set(n, new KvCaller(store.address));
    return store;
  };
  /** Tries stores until one answers with a result, as a client would. */
  const anywhere = async <T>(run: (caller: KvCaller) => Promise<T>): Promise<{ value: T; at: number }> => {
    let last: unknown;
    for (let attempt = 0; attempt < 300; attempt++) {
      for (const [at, caller] of callers) {
        try {
          return { value: await run(caller), at };
        } catch (error) {
          if (!(error instanceof RheaError) || !(error.retryable || error.code === "CANCELLED")) throw error;
          last = error;
        }
      }
      await sleep(nodeScheduler, 50);
    }
    throw last;
  };
  const put = (key: string, value: string) => anywhere((caller) => caller.put(REGION, key, value));
  const get = async (key: string) => (await anywhere((caller) => caller.get(REGION, key))).value;

  before(async () => {
    ports = [await freePort(), await freePort(), await freePort()];
    const fakePd = {
      clusterId: 1,
      stores: ports.map((port, i) => ({ storeId: i + 1, name: `store-${i + 1}`, address: `127.0.0.1:${port}` })),
      regions: [
        { regionId: 2, startKey: "", endKey: "", voters: ports.map((_, i) => ({ storeId: i + 1, peerId: 11 + i })) },
      ],
      initialState: "new",
    };
    writeFileSync(root("fake-pd.json"), JSON.stringify(fakePd));
    await Promise.all([start(1), start(2), start(3)]);
  });
  after(async () => {
    for (const caller of callers.values()) caller.close();
    await Promise.all([...stores.values()].map((store) => store.end("SIGKILL")));
  });

  it("serve puts and gets, keep every acknowledged write over kill -9 of the leader, and take it back", async () => {
    const { at: leader } = await put("a", "1");
    assert.equal(await get("a"), "1");
    await stores.get(leader)?.end("SIGKILL");
    callers.get(leader)?.close();
    callers.delete(leader);
    await put("b", "2");
    assert.equal(await get("a"), "1");
    await start(leader);
    await Promise.all([...stores.values()].map((store) => store.end("SIGKILL")));
    await Promise.all([start(1), start(2), start(3)]);
    assert.equal(await get("a"), "1");
    assert.equal(await get("b"), "2");
  });

  it("write nothing that another user of the machine can read", () => {
    const directory = root("store-1");
    for (const name of ["", ...readdirSync(directory, { recursive: true }).map(String)])
      assert.equal((statSync(join(directory, name), { throwIfNoEntry: false })?.mode ?? 0) & 0o077, 0, name);
  });

  it("take no command from a client that is for the store itself", async () => {
    await put("d", "4");
    const split = { splitKey: Buffer.from("b"), childRegionId: 2 ** 53 - 1, childPeerIds: [1, 2, 3] };
    for (const command of [
      { kind: CommandKind.CMD_SPLIT, split },
      { kind: CommandKind.CMD_VERIFY, verify: { comparisonId: 1 } },
      { kind: CommandKind.CMD_QUARANTINE, quarantine: { agreeingPeerIds: [11], odd: [] } },
    ])
      await assert.rejects(
        anywhere((caller) => caller.command(REGION, command)),
        { code: "PERMISSION_DENIED" },
      );
    assert.equal(await get("d"), "4");
  });

  it("find out by themselves that all speak the newest feature level", async () => {
    const first = /^rhea_store_uptime_seconds (\S+)$/m.exec((await stores.get(1)?.metrics()) ?? "")?.[1];
    assert.ok(Number(first) > 0.005, `${first} s at the first look: they count from the start of the process`);
    const raised = new RegExp(`^rhea_store_feature_level ${FEATURE_LEVEL}$`, "m");
    for (const store of stores.values()) {
      while (!raised.test(await store.metrics())) {
        await sleep(nodeScheduler, 50);
      }
    }
  });

  it("hand the leadership away at SIGTERM and exit with 0", async () => {
    const { at: leader } = await put("c", "3");
    assert.equal(await stores.get(leader)?.end("SIGTERM"), 0);
    callers.get(leader)?.close();
    callers.delete(leader);
    assert.equal(await get("c"), "3");
    await start(leader);
  });

  it("stop with the exit code of DISK_LOST when the directory is renamed under the process", async () => {
    await put("d", "4");
    renameSync(root("store-3"), root("elsewhere"));
    assert.equal(await stores.get(3)?.ended, 7);
    renameSync(root("elsewhere"), root("store-3"));
    await start(3);
  });

  it("do not start on the key-value engine of another store", async () => {
    for (const id of [2, 1]) await stores.get(id)?.end("SIGTERM");
    const engineOf = (id: number) => root(`store-${id}`, "data", "leveldb");
    const swap = () => {
      renameSync(engineOf(2), root("aside"));
      renameSync(engineOf(1), engineOf(2));
      renameSync(root("aside"), engineOf(1));
    };
    swap();
    await assert.rejects(start(1), /leveldb belongs to another store/);
    swap();
    await Promise.all([start(2), start(1)]);
  });

  it("refuse a second process on the same directory with LOCKED, and a wrong key with its place", async () => {
    await assert.rejects(
      startStoreProcess({
        name: "store-1",
        "data-dir": root("store-1"),
        "fake-pd": root("fake-pd.json"),
        "status-address": "127.0.0.1:0",
      }),
      /ended with 3: .*LOCKED/s,
    );
    const config = root("bad.yaml");
    writeFileSync(config, "name: x\nraft:\n  tickms: 5\n");
    await assert.rejects(startStoreProcess({ config }), /ended with 2: .*bad.yaml:3:3/s);
  });
});
