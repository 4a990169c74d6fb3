import assert from "node:assert/strict";
import { RheaError, openMemberPorts, silentLogger, callOnce } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import { PdMethods } from "@rhea/proto";
import { PD, TlsCluster } from "./harness/tls-cluster.js";

describe("a member with TLS ", () => {
  let authority: TlsCluster;
  before(() => (authority = new TlsCluster()));
  after(() => authority.close());

  for (const [what, isAllowed, expected] of [
    ["refuses a certificate without a role ", false, "PERMISSION_DENIED"],
    ["serves one when it is told to", true, "served"],
  ] as const) {
    it(what, async () => {
      const tls = await authority.certificate("pd", PD);
      const stranger = grpcNet({ tls: await authority.certificate("", "old") });
      const ports = await openMemberPorts(
        {
          address: "127.0.0.1:0",
          advertiseAddress: undefined,
          "tls.certFile": tls.certFile,
          "tls.allowWithoutRole": isAllowed,
        },
        {
          net: grpcNet({ tls }),
          logger: silentLogger,
          addTo: (server) => server.unary(PdMethods.AllocId, () => Promise.resolve({})),
        },
      );
      const outcome = await callOnce(stranger, ports.bound, PdMethods.AllocId, {}, 10_000).then(
        () => "served",
        (error: unknown) => RheaError.from(error).code,
      );
      await ports.close(0);
      assert.equal(outcome, expected);
    });
  }
});
