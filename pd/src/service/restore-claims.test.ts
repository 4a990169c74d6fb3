import assert from "node:assert/strict";
import type { RestoreClaim } from "@rhea/proto";
import { activeEpochs, hasFinished, withClaim, withoutAnyClaim, withoutClaim } from "./restore-claims.js";

const SUPERSEDED = { code: "OPERATION_REFUSED", message: /superseded/ };
const claim = (claims: readonly RestoreClaim[], epoch: number, start: string, end = `${start}~`) =>
  withClaim(claims, { epoch, start: Buffer.from(start), end: Buffer.from(end) });

describe("the claims of restores", () => {
  it("let runs on separate ranges write side by side, and can be repeated", () => {
    assert.deepEqual(activeEpochs(claim(claim(claim([], 2, "a"), 1, "b"), 2, "a")), [2, 1]);
  });

  it("give overlapping keys to the higher epoch, whichever claims first", () => {
    const claims = claim(claim([], 1, "a"), 2, "ab");
    assert.deepEqual([activeEpochs(claims), hasFinished(claims, 1)], [[2], false]);
    assert.throws(() => claim(claims, 1, "a"), SUPERSEDED);
    assert.throws(() => claim(claim([], 2, "", ""), 1, "z"), SUPERSEDED);
  });

  it("refuse a run that started before an overlapping one finished", () => {
    const claims = withoutClaim(claim([], 1, "a"), 1, 3);
    assert.deepEqual([activeEpochs(claims), hasFinished(claims, 1)], [[], true]);
    for (const epoch of [1, 2]) assert.throws(() => claim(claims, epoch, "a"), SUPERSEDED);
    assert.deepEqual(activeEpochs(claim(claim(claims, 2, "b"), 4, "a")), [2, 4]);
    assert.throws(() => claim(withoutAnyClaim(0, 3), 2, "b"), SUPERSEDED);
  });

  it("stay bounded, without ending a long run or admitting a stalled one", () => {
    let claims = claim([], 1, "long");
    for (let epoch = 10; epoch < 1_000; epoch += 2)
      claims = withoutClaim(claim(claims, epoch, `key-${epoch}-`), epoch, epoch + 1);
    assert.deepEqual([claims.length, activeEpochs(claims)], [256, [1]]);
    assert.throws(() => claim(claims, 9, "key-10-"), SUPERSEDED);
  });
});
