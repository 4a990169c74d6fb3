import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { RheaError, loadConfig, silentLogger } from "@rhea/common";
import { nodeClock, nodeDisk, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet, memberNet } from "@rhea/rpc";
import { RaftMethods } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { openMemoryKv } from "../kv/memory-engine.js";
import { STORE_CONFIG } from "./config.js";
import { parseFakePd } from "./fake-pd.js";
import { startStore } from "./start-store.js";

describe("a store with a fake PD and a cluster key, whose peer has never answered", function () {
  this.timeout(60_000);
  const root = folderPerTest();
  beforeEach(() => {
    writeFileSync(root("key"), "k".repeat(32));
  });

  /** Starts it, and says whether it refuses a stream of raft from a caller without the key. */
  async function refusesRaft(...flags: string[]): Promise<boolean> {
    const own = ["--name", "a", "--data-dir", root(), "--address", "127.0.0.1:0", "--engine", "memory"];
    const config = loadConfig(STORE_CONFIG, {
      argv: [...own, "--cluster-key-file", root("key"), ...flags],
      env: {},
    });
    const { net } = memberNet(config, "store", silentLogger);
    const stores = ["a", "b"].map((name, at) => ({ storeId: at + 1, name, address: "127.0.0.1:1" }));
    const store = await startStore(config, {
      env: { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, disk: nodeDisk, net, logger: silentLogger },
      openKv: (directory) => openMemoryKv({ disk: nodeDisk, directory }),
      fakePd: { clusterId: 1, initialState: "new", stores, regions: [] },
      statusAddress: "",
      onFatal: (error) => assert.fail(error),
    });
    const channel = grpcNet().connect(store.address);
    const stream = channel.stream(RaftMethods.Messages);
    const ended = new Promise((resolve) => stream.listen({ onMessage: resolve, onClose: resolve }));
    // Raft itself ends a stream that begins so, with another error.
    stream.send({});
    const { code } = RheaError.from(await ended);
    channel.close();
    await store.close();
    return code === "PERMISSION_DENIED";
  }

  it("refuses raft without the key, at its first start and after a restart", async () => {
    assert.deepEqual([await refusesRaft(), await refusesRaft()], [true, true]);
  });
});

describe("the file of a fake PD", () => {
  const parse = (...voters: (readonly [number, number])[]) => {
    const regions = [{ regionId: 2, voters: voters.map(([peerId, storeId]) => ({ peerId, storeId })) }];
    return parseFakePd("pd.json", JSON.stringify({ stores: [], regions }));
  };

  it("refuses voters that share a peer ID or a store", () => {
    assert.equal(parse([1, 1], [2, 2]).regions[0]?.voters.length, 2);
    assert.throws(() => parse([1, 1], [1, 2]), { code: "INVALID_CONFIG", message: /voters has a peerId twice/ });
    assert.throws(() => parse([1, 1], [2, 1]), { code: "INVALID_CONFIG", message: /voters has a storeId twice/ });
  });
});
