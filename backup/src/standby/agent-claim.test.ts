import assert from "node:assert/strict";
import { AgentClaim } from "./agent-claim.js";

function start(flags: string, startedMs: number) {
  const clock = { nowMs: startedMs, wallMs: () => clock.nowMs, monotonicMs: () => 0 };
  const claim = new AgentClaim(clock, flags);
  clock.nowMs += 10;
  return { claim, clock };
}

describe("an agent's claim", () => {
  it("is superseded by a later agent with other flags, even if it has never read the record", () => {
    const [old, next] = [start("drill", 1_000), start("standby", 2_000)];
    const recorded = next.claim.newest(undefined);
    old.clock.nowMs = 3_000;
    assert.deepEqual([old.claim.isSuperseded(recorded), next.claim.isSuperseded(recorded)], [true, false]);
  });

  it("lets an earlier agent with the same flags go on, and keeps the later one in the record", () => {
    const [old, next] = [start("standby", 1_000), start("standby", 2_000)];
    const recorded = next.claim.newest(old.claim.newest(undefined));
    old.clock.nowMs = 3_000;
    assert.equal(old.claim.isSuperseded(recorded), false);
    assert.deepEqual(old.claim.newest(recorded), recorded);
  });

  it("stays superseded if the flags have changed back", () => {
    const [old, between, last] = [start("failover", 1_000), start("standby", 2_000), start("failover", 3_000)];
    const recorded = last.claim.newest(between.claim.newest(old.claim.newest(undefined)));
    assert.deepEqual([old.claim.isSuperseded(recorded), last.claim.isSuperseded(recorded)], [true, false]);
  });

  for (const skewMs of [-300_000, 0, 300_000])
    it(`passes to a new agent whose clock differs by ${skewMs} ms`, () => {
      const [old, next] = [start("drill", 1_000_000), start("standby", 1_001_000 + skewMs)];
      const first = old.claim.newest(undefined);
      assert.equal(old.claim.isSuperseded(first), false);
      assert.equal(next.claim.isSuperseded(first), false);
      // Its first write is delayed.
      next.clock.nowMs += 600_000;
      const second = next.claim.newest(first);
      assert.deepEqual([old.claim.isSuperseded(second), next.claim.isSuperseded(second)], [true, false]);
    });

  it("is not superseded if a recovery brings back an earlier record", () => {
    const [old, next] = [start("drill", 1_000), start("standby", 2_000)];
    const first = old.claim.newest(undefined);
    next.claim.isSuperseded(next.claim.newest(first));
    assert.equal(next.claim.isSuperseded(first), false);
  });
});
