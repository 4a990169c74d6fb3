import assert from "node:assert/strict";
import { RheaError, sleep, type Net } from "@rhea/common";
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

describe("a closed client", () => {
  it("opens no connection for a retry at a store", async () => {
    const { clock, scheduler } = new VirtualTime();
    const net = { connect: () => assert.fail("connected") } as unknown as Net;
    const pd = new PdClient({ net, clock, scheduler, rng: createRandom(1) }, ["pd:1"], new KnownCluster(1));
    pd.close();
    await assert.rejects(pd.callAt("store:1", PdMethods.GetStores, {}, { timeoutMs: 500 }), { code: "SHUTTING_DOWN" });
  });
});

describe("a call to PD whose time runs out", () => {
  for (const [code, said] of [
    ["UNAVAILABLE", "no answer from PD"],
    ["PD_NOT_LEADER", "not confirmed by PD"],
  ] as const) {
    it(`says "${said}" after ${code}`, async () => {
      const time = new VirtualTime();
      const connect = () => ({ unary: () => Promise.reject(new RheaError(code, "why")), close: () => undefined });
      const env = {
        net: { connect } as unknown as Net,
        clock: time.clock,
        scheduler: time.scheduler,
        rng: createRandom(1),
      };
      const call = new PdClient(env, ["pd:1"], new KnownCluster(1)).call(PdMethods.GetStores, {}, { timeoutMs: 500 });
      const message = new RegExp(`: ${said} \\(pd:1\\) within 500 ms, \\d+ attempts; last error: ${code}: why$`);
      await assert.rejects(time.finish(call), { code: "DEADLINE_EXCEEDED", message });
    });
  }
});

describe("calls to PD that fail together", () => {
  it("leave a member that hangs, also when there are as many of them as members", async () => {
    const time = new VirtualTime();
    const { clock, scheduler } = time;
    const silence = sleep(scheduler, 3_000).then(() => Promise.reject(new RheaError("DEADLINE_EXCEEDED", "")));
    const connect = (address: string) => ({ address, close: () => undefined });
    const env = { net: { connect } as unknown as Net, clock, scheduler, rng: createRandom(1) };
    const members = ["a:1", "b:1", "c:1"];
    const pd = new PdClient(env, members, new KnownCluster(1));
    const asked: string[] = [];
    const calls = members.map(() =>
      pd.atLeader("call", { timeoutMs: 10_000 }, async ({ address }) => {
        asked.push(address);
        if (address === "a:1") await silence;
      }),
    );
    await time.finish(Promise.all(calls));
    assert.deepEqual(asked, ["a:1", "a:1", "a:1", "b:1", "b:1", "b:1"]);
  });
});
