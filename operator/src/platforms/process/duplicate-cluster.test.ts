import assert from "node:assert/strict";
import { RheaError, type RpcServer } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import { PdMethods } from "@rhea/proto";
import { layoutOf } from "./layout.js";
import { newState } from "./state-file.js";
import { refuseDuplicateCluster } from "./duplicate-cluster.js";

describe("a cluster that runs on another directory too", () => {
  let server: RpcServer;
  let port: number;
  beforeEach(async () => {
    server = grpcNet().createServer();
    server.unary(PdMethods.ClusterInfo, async ({ header }) => {
      if (header?.clusterId !== 7) throw new RheaError("CLUSTER_MISMATCH", "this PD serves cluster 7");
      return { clusterId: 7 };
    });
    port = Number((await server.listen("127.0.0.1:0")).split(":")[1]);
  });
  afterEach(() => server.close(0));
  const check = (clusterId: number) => {
    const pd = { name: "demo-pd-0", ordinal: 0, port, statusPort: 0, initialised: true };
    const state = { ...newState("demo", { spec: { stores: { replicas: 3 } } }, clusterId), pds: [pd] };
    return refuseDuplicateCluster(layoutOf("/data"), state);
  };

  it("is refused where PD of its own id answers at its address, and only there", async () => {
    await assert.rejects(check(7), { code: "OPERATION_REFUSED", message: /is already running, with PD at .*--copied/ });
    await check(8);
    await check(1);
    await server.close(0);
    await check(7);
  });
});
