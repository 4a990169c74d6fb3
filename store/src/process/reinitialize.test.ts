import assert from "node:assert/strict";
import { RheaError, type Net, type RpcChannel } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { createIdentity } from "@rhea/raft";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { reinitialize } from "./reinitialize.js";

describe("a store that was refused as an older image", () => {
  const refusal = new RheaError("STALE_IDENTITY", "its disk is stale");
  const identity = { clusterId: 1, storeId: 5, name: "a", uuid: "1f", incarnation: 0 };

  /** Asks a PD that answers so, one answer after the other. */
  async function ask(answers: (RheaError | string)[], isStopped = () => false) {
    const env = createVirtualEnv();
    const places = { disk: env.disk, dataDirectory: "data", logDirectory: "log" };
    await createIdentity(places, identity);
    const phases: string[] = [];
    const connect = (address: string): Partial<RpcChannel> => ({
      address,
      unary: async <Res>({ path }: { path: string }): Promise<Res> => {
        assert.equal(path, PdMethods.BeginAnew.path);
        const answer = answers.length > 1 ? answers.shift() : answers[0];
        if (answer instanceof RheaError) throw answer;
        return { waitsFor: answer } as Res;
      },
      close: () => undefined,
    });
    const asking = reinitialize({
      env: { ...env, net: { connect } as unknown as Net },
      directories: places,
      identity,
      isPinned: false,
      store: { storeId: 5, name: "a" },
      refusal,
      disk: "stale",
      isStopped,
      pd: ["pd:1"],
      onPhase: (phase) => phases.push(phase),
    });
    const end = await env.time.finish(asking).catch((error: unknown) => RheaError.from(error));
    return { end, isThere: (await env.disk.stat("data/identity.json")) !== undefined, phases };
  }

  it("waits for a PD that is away, hangs, has lost its records or says what it waits for, and reinitializes", async () => {
    const { end, isThere, phases } = await ask([
      ...Array<RheaError>(99).fill(new RheaError("DEADLINE_EXCEEDED", "no answer")),
      new RheaError("PD_RECORDS_LOST", "PD knows nothing"),
      "region 7 has no live leader elsewhere",
      "",
    ]);
    assert.deepEqual([end, isThere], [true, false]);
    for (const why of [/no answer/, /PD knows nothing/, /region 7 has no live leader/])
      assert.ok(
        phases.some((phase) => why.test(phase)),
        String(why),
      );
  });

  it("ends as before, with PD's reason, where somebody else replaces it", async () => {
    const { end, isThere } = await ask([new RheaError("OPERATION_REFUSED", "the operator replaces stores")]);
    assert.ok(end instanceof RheaError && isThere);
    assert.deepEqual([end.code, end.message], ["STALE_IDENTITY", `${refusal.message}; the operator replaces stores`]);
  });

  it("leaves everything as it is when it is stopped meanwhile", async () => {
    let looks = 0;
    const { end, isThere } = await ask(["it waits"], () => ++looks > 3);
    assert.deepEqual([end, isThere], [false, true]);
  });
});
