import assert from "node:assert/strict";
import { RheaError, type Net } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { VirtualTime, createRandom } from "@rhea/testkit";
import { KnownCluster } from "../known-cluster.js";
import { PdClient } from "./pd-client.js";

describe("a connection to a PD that is slow to answer", () => {
  it("is kept for eight seconds while it opens, and no longer", async () => {
    const time = new VirtualTime();
    const { clock, scheduler } = time;
    const dialledMs: number[] = [];
    const unary = (_method: unknown, _request: unknown, { timeoutMs }: { timeoutMs: number }) =>
      new Promise((_, reject) => scheduler.setTimer(timeoutMs, () => reject(new RheaError("DEADLINE_EXCEEDED", ""))));
    const connect = () => dialledMs.push(clock.monotonicMs()) && { unary, close: () => undefined };
    const env = { net: { connect } as unknown as Net, clock, scheduler, rng: createRandom(1) };
    const pd = new PdClient(env, ["pd:1"], new KnownCluster(1));
    for (let i = 0; i < 10; i++) {
      const failure = assert.rejects(pd.call(PdMethods.GetStores, {}, { timeoutMs: 1_000 }));
      await time.advance(1_000);
      await failure;
    }
    assert.deepEqual(
      dialledMs.map((ms) => ms - (dialledMs[0] ?? 0)),
      [0, 8_000],
    );
  });
});
