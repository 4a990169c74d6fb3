import assert from "node:assert/strict";
import { TOKEN_IDLE_MS, TokenExpiry } from "./token-expiry.js";

describe("the expiry of idle tokens", () => {
  const START_MS = 1_800_000_000_000;
  const tokenOf = (id: number, time = `900${START_MS}.`) => `cm9vdA.${time}${String(id).padStart(43, "A")}`;
  function start() {
    const now = { ms: START_MS };
    const clock = { wallMs: () => now.ms, monotonicMs: () => now.ms };
    return { now, expiry: new TokenExpiry({ clock }) };
  }

  it("refuses a token without a date", () => {
    assert.ok(!start().expiry.use("a", tokenOf(1, "")));
  });

  it("keeps extending the tokens in use, and those of other keyspaces, through a flood of made-up ones", () => {
    const { now, expiry } = start();
    now.ms += TOKEN_IDLE_MS - 1;
    for (let id = 0; id < 9_000; id++) expiry.use("a", tokenOf(id));
    expiry.use("b", tokenOf(9_000));
    now.ms += TOKEN_IDLE_MS - 1;
    const verdicts = [expiry.use("a", tokenOf(0)), expiry.use("a", tokenOf(8_999)), expiry.use("b", tokenOf(9_000))];
    assert.deepEqual(verdicts, [true, false, true]);
  });
});
