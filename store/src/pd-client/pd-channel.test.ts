import assert from "node:assert/strict";
import { RheaError, silentLogger, type Net, type RpcChannel } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { PdChannel } from "./pd-channel.js";

describe("the store's channel to PD", () => {
  for (const [what, error] of [
    ["another cluster's PD", new RheaError("CLUSTER_MISMATCH", "this PD serves cluster 6")],
    ["no PD at all", new RheaError("VERSION_UNSUPPORTED", "x: the other side does not know this call")],
  ] as const) {
    it(`looks at the other addresses, again and again, when ${what} answers at one`, async () => {
      const env = createVirtualEnv();
      const asked: string[] = [];
      let isBack = false;
      const connect = (address: string): Partial<RpcChannel> => ({
        address,
        unary: async <Res>(): Promise<Res> => {
          asked.push(address);
          if (address === "b:1" && isBack) return { clusterId: 5 } as Res;
          throw address === "a:1" ? error : new RheaError("UNAVAILABLE", "nobody there");
        },
        close: () => undefined,
      });
      const net = { connect } as unknown as Net;
      const { clock, scheduler } = env;
      const pd = new PdChannel({ net, clock, scheduler, logger: silentLogger, addresses: ["a:1", "b:1"] });
      let info: { readonly clusterId: number } | undefined;
      const calling = pd.call(PdMethods.ClusterInfo, {}, 60_000).then((answer) => (info = answer));
      while (asked.length < 4) await env.time.advance(200);
      isBack = true;
      while (info === undefined) await env.time.advance(200);
      await calling;
      assert.deepEqual(asked.slice(0, 4), ["a:1", "b:1", "a:1", "b:1"]);
    });
  }
});
