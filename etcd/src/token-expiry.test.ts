import assert from "node:assert/strict";
import { FEATURE_LEVEL } from "@rhea/proto";
import { TOKEN_IDLE_MS, TokenExpiry } from "./token-expiry.js";

describe("the expiry of idle tokens", () => {
  const START_MS = 1_800_000_000_000;
  const tokenOf = (id: number, time = `900${START_MS}.`) => `cm9vdA.${time}${String(id).padStart(43, "A")}`;
  function start(level: number) {
    const now = { ms: START_MS, level };
    const clock = { wallMs: () => now.ms, monotonicMs: () => now.ms };
    return { now, expiry: new TokenExpiry({ clock, featureLevel: () => now.level }) };
  }

  it("takes undated tokens during an upgrade, and afterwards only those that are in use", () => {
    const { now, expiry } = start(12);
    const use = (id: number) => expiry.use("a", tokenOf(id, ""));
    assert.ok(use(1));
    now.level = FEATURE_LEVEL;
    assert.deepEqual([use(1), use(2)], [true, false]);
    now.ms += TOKEN_IDLE_MS;
    assert.ok(!use(1));
  });

  it("keeps extending the tokens in use, and those of other keyspaces, through a flood of made-up ones", () => {
    const { now, expiry } = start(FEATURE_LEVEL);
    now.ms += TOKEN_IDLE_MS - 1;
    for (let id = 0; id < 9_000; id++) expiry.use("a", tokenOf(id));
    expiry.use("b", tokenOf(9_000));
    now.ms += TOKEN_IDLE_MS - 1;
    const verdicts = [expiry.use("a", tokenOf(0)), expiry.use("a", tokenOf(8_999)), expiry.use("b", tokenOf(9_000))];
    assert.deepEqual(verdicts, [true, false, true]);
  });
});
