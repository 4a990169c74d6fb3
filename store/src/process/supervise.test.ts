import assert from "node:assert/strict";
import { RheaError, loadConfig } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { TestNet } from "@rhea/testkit";
import { openMemoryKv } from "../kv/memory-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { STORE_CONFIG } from "./config.js";
import { superviseStore } from "./supervise.js";

describe("a store that PD rejects as stale in its first join", () => {
  it("exits with that error if it may not start over", async () => {
    const env = createVirtualEnv();
    const net = new TestNet(env.time, 0);
    const pd = net.of("pd").createServer();
    pd.unary(PdMethods.ClusterInfo, async () => ({ clusterId: 1 }));
    pd.unary(PdMethods.GetStores, async () => ({}));
    pd.unary(PdMethods.AllocId, async () => ({ firstId: 5 }));
    pd.unary(PdMethods.PutStore, () => Promise.reject(new RheaError("STALE_IDENTITY", "a copy has registered")));
    pd.unary(PdMethods.BeginAnew, () => Promise.reject(new RheaError("OPERATION_REFUSED", "the copy is running")));
    await pd.listen("pd:1");
    const argv = "--name a --data-dir a --address a:1 --pd pd:1 --engine memory".split(" ");
    const running = superviseStore(loadConfig(STORE_CONFIG, { argv, env: {} }), {
      env: { ...env, net: net.of("a") },
      openKv: (directory) => openMemoryKv({ disk: env.disk, directory }),
      fakePd: undefined,
      statusAddress: "",
      shutdown: new Promise(() => undefined),
      onRunning: () => undefined,
      onFatal: (error) => assert.fail(error),
    });
    await assert.rejects(env.time.finish(running), { code: "STALE_IDENTITY" });
  });
});
