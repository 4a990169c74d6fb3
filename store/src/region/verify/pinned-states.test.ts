import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { CommandKind, DigestStatus, FEATURE_LEVEL } from "@rhea/proto";
import type { RegionHandle } from "../../base/api.js";
import type { StoreEngineCore } from "../../engine/store-engine.js";
import type { FakeKv } from "../../testing/fake-kv.js";
import { REGION, openAtLevel } from "../../testing/test-engine.js";
import type { VirtualEnv } from "../../testing/virtual-env.js";

const [PEER, CLUSTER] = [11, 1];

describe("states fixed for comparisons", () => {
  let env: VirtualEnv;
  let engine: StoreEngineCore;
  let region: RegionHandle;
  let kv: FakeKv;
  let logged: string[];

  const put = (value: string) =>
    env.time.finish(region.execute({ kind: CommandKind.CMD_PUT, key: Buffer.from("a"), value: Buffer.from(value) }));
  const fix = async (comparisonId: number): Promise<number> => {
    await env.time.finish(region.execute({ kind: CommandKind.CMD_VERIFY, verify: { comparisonId } }));
    return region.appliedIndex;
  };
  const ask = (comparisonId: number, index: number, peerId = PEER) =>
    engine.comparisons.digest({
      clusterId: CLUSTER,
      regionId: REGION,
      peerId,
      comparisonId,
      index,
      isUnthrottled: false,
    });
  const digest = async (comparisonId: number, index: number) => {
    ask(comparisonId, index);
    await env.time.settle();
    const answer = ask(comparisonId, index);
    assert.equal(answer.status, DigestStatus.DIGEST_DONE, answer.message);
    return answer.digest ?? assert.fail();
  };

  beforeEach(async () => {
    ({ env, kv, engine, region } = await openAtLevel(FEATURE_LEVEL));
    logged = [];
    env.logger.log = (level, message) => void logged.push(`${level} ${message}`);
  });

  it("are of exactly their place in the log, whatever was written before anybody asked", async () => {
    await put("1");
    const first = await fix(1);
    await put("2");
    const before = await digest(1, first);
    assert.equal(before.index, first);
    const second = await fix(2);
    const after = await digest(2, second);
    assert.notEqual(after.parts["values"], before.parts["values"]);
    assert.equal(after.parts["members"], before.parts["members"]);
  });

  it("are forgotten when nobody asks, and replaced by the next one", async () => {
    const first = await fix(1);
    await env.time.advance(31_000);
    assert.equal(ask(1, first).status, DigestStatus.DIGEST_MISSING);
    const second = await fix(2);
    const third = await fix(3);
    assert.equal(ask(2, second).status, DigestStatus.DIGEST_MISSING);
    assert.equal((await digest(3, third)).index, third);
  });

  it("say aloud when they cannot be read: to the others that looks like a replica that is away", async () => {
    const whole = kv.snapshot.bind(kv);
    kv.snapshot = () => ({
      ...whole(),
      iterate: () => {
        throw new RheaError("DISK_FAILED", "i/o error, read");
      },
    });
    const index = await fix(1);
    ask(1, index);
    await env.time.settle();
    assert.equal(ask(1, index).status, DigestStatus.DIGEST_MISSING);
    assert.match(logged.join(), /error region 10: its data here could not be read.*i\/o error/);
  });

  it("are waited for by whoever asks early; another peer and another cluster are told so", async () => {
    const next = region.appliedIndex + 1;
    assert.equal(ask(1, next).status, DigestStatus.DIGEST_BEHIND);
    assert.match(ask(1, next, 99).message, /peer 99 is not here/);
    const request = {
      clusterId: 8,
      regionId: REGION,
      peerId: PEER,
      comparisonId: 1,
      index: next,
      isUnthrottled: false,
    };
    assert.throws(() => engine.comparisons.digest(request), { code: "CLUSTER_MISMATCH" });
  });
});
