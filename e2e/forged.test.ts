import assert from "node:assert/strict";
import { isUnknownCall, RheaError } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import { PdMethods } from "@rhea/proto";
import { CLUSTER_ID, PD, TlsCluster } from "./harness/tls-cluster.js";

describe("a forged split", function () {
  this.timeout(120_000);
  let cluster: TlsCluster;
  before(async () => {
    cluster = new TlsCluster();
    await cluster.open();
  });
  after(() => cluster.close());

  it("cannot be reported to PD, by a client or by a store: that call rewrote the map unchecked", async () => {
    const ReportSplit = { ...PdMethods.AllocId, path: "/rhea.Pd/ReportSplit" };
    for (const role of ["client", "store"]) {
      const channel = grpcNet({ tls: await cluster.certificate(role, "store-0") }).connect(cluster.address(PD));
      const call = channel.unary(ReportSplit, { header: { clusterId: CLUSTER_ID } }, { timeoutMs: 30_000 });
      await assert.rejects(
        call.finally(() => channel.close()),
        (error) => isUnknownCall(RheaError.from(error)),
      );
    }
  });
});
