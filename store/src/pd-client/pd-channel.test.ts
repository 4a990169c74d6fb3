import assert from "node:assert/strict";
import { RheaError, silentLogger, unknownCall, type Net } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { PdChannel } from "./pd-channel.js";

/** A channel to the members `a:1` and `b:1`, which answer as told. */
function channelTo(answer: (address: string) => unknown) {
  const { clock, scheduler, time } = createVirtualEnv();
  const connect = (address: string) => ({ address, unary: async () => answer(address), close: () => undefined });
  const net = { connect } as unknown as Net;
  return { time, pd: new PdChannel({ net, clock, scheduler, logger: silentLogger, addresses: ["a:1", "b:1"] }) };
}

describe("the store's channel to PD", () => {
  for (const [what, error] of [
    ["another cluster's PD", new RheaError("CLUSTER_MISMATCH", "this PD serves cluster 6")],
    ["no PD at all", unknownCall("x")],
  ] as const) {
    it(`looks at the other addresses, again and again, when ${what} answers at one`, async () => {
      const asked: string[] = [];
      let isBack = false;
      const { pd, time } = channelTo((address) => {
        asked.push(address);
        if (address === "b:1" && isBack) return { clusterId: 5 };
        throw address === "a:1" ? error : new RheaError("UNAVAILABLE", "nobody there");
      });
      let info: { readonly clusterId: number } | undefined;
      const calling = pd.call(PdMethods.ClusterInfo, {}, 60_000).then((answer) => (info = answer));
      await time.until("two rounds of both addresses", () => asked.length >= 4);
      isBack = true;
      await time.until("an answer", () => info !== undefined);
      await calling;
      assert.deepEqual(asked.slice(0, 4), ["a:1", "b:1", "a:1", "b:1"]);
    });
  }

  it("leaves a dead member, also when as many calls fail there together as there are members", async () => {
    const asked: string[] = [];
    const { pd, time } = channelTo((address) => {
      asked.push(address);
      if (address === "a:1") throw new RheaError("UNAVAILABLE", "nobody there");
      return {};
    });
    await time.finish(Promise.all(["x", "y"].map((name) => pd.call(PdMethods.PlaceKeyspace, { name }, 3_000))));
    assert.deepEqual(asked, ["a:1", "a:1", "b:1", "b:1"]);
  });

  it("says where and how long it has waited when no member leads", async () => {
    const { pd, time } = channelTo(() => {
      throw new RheaError("PD_NOT_LEADER", "no leader is known");
    });
    const message = /^no PD leader answered at a:1, b:1 within 1000 ms \(no leader is known\): check/;
    const refused = assert.rejects(pd.call(PdMethods.ClusterInfo, {}, 1_000), { code: "UNAVAILABLE", message });
    await time.advance(2_000);
    await refused;
  });
});
