import assert from "node:assert/strict";
import { MergeOrder, PeerRole, type MergeStepResponse } from "@rhea/proto";
import type { MergeState } from "../../format/merge-state.js";
import { voters } from "../../testing/fake-stores.js";
import { isPastAttempt, mergedDescriptor, nextStep, whyNotMergeable } from "./rules.js";

const target = { regionId: 1, start: "", end: "m", epoch: { confVer: 3, version: 7 }, peers: voters(11, 12) };
const source = { regionId: 2, start: "m", end: "", epoch: { confVer: 5, version: 4 }, peers: voters(22, 21) };
const merge = { target, source, attempt: 9 };
const at = (region: typeof target, confVer: number, version: number, mergeState?: MergeState) => ({
  descriptor: { ...region, epoch: { confVer, version } },
  mergeState,
});

describe("the rules of a merge", () => {
  it("need the same roles on the same stores, and do not join the end of the keys to their beginning", () => {
    assert.equal(whyNotMergeable(target, source), undefined);
    const withRole = (role: PeerRole) => ({ ...source, peers: [...voters(21), { peerId: 22, storeId: 2, role }] });
    assert.match(whyNotMergeable(target, withRole(PeerRole.LEARNER)) ?? "", /\[1, 2\] and \[1, 2 \(learner\)\]/);
    assert.match(whyNotMergeable(target, withRole(PeerRole.INCOMING_VOTER)) ?? "", /changing/);
    assert.match(whyNotMergeable({ ...target, end: "c" }, source) ?? "", /not neighbours/);
  });

  it("give the merged region an epoch that is behind neither", () => {
    assert.deepEqual(mergedDescriptor(target, source), { ...target, end: "", epoch: { confVer: 5, version: 8 } });
  });

  it("release a target only on a replica of the source that can never be frozen for it", () => {
    const [own, other] = [
      { ...merge, state: "frozen" },
      { ...merge, attempt: 8, state: "frozen" },
    ] as const;
    const open = [
      at(source, 5, 4),
      at(source, 5, 3),
      at(source, 5, 4, own),
      at(source, 1_005, 4, own),
      at(source, 5, 3, other),
    ];
    for (const replica of [...open, at(source, 5, 4, { ...other, state: "reserved" })])
      assert.ok(!isPastAttempt(replica, merge));
    for (const replica of [at(source, 5, 5), at(source, 6, 4), at(source, 5, 4, other)])
      assert.ok(isPastAttempt(replica, merge));
  });

  it("commit only on the acknowledgement of every store, and never after the refusal", () => {
    const ready: MergeStepResponse = { reserved: true, frozen: true, movedOn: false, objection: "" };
    const next = (
      other: Partial<MergeStepResponse> | undefined,
      isLate = false,
      state: MergeState["state"] = "reserved",
    ) =>
      nextStep(
        state,
        new Map([
          [1, ready],
          [2, other && { ...ready, ...other }],
        ]),
        isLate,
      );
    assert.deepEqual(next({}, true), { kind: "commit" });
    assert.deepEqual(next({ frozen: false }), { kind: "query", order: MergeOrder.MERGE_FREEZE });
    for (const other of [undefined, { reserved: false }]) {
      assert.deepEqual(next(other), { kind: "query", order: MergeOrder.MERGE_LOOK });
      assert.equal(next(other, true).kind, "refuse");
    }
    assert.deepEqual(next({ frozen: false, objection: "too large" }), { kind: "refuse", why: "too large" });
    assert.deepEqual(next({}, true, "refused"), { kind: "query", order: MergeOrder.MERGE_THAW });
    assert.deepEqual(next({ movedOn: true }, false, "refused"), { kind: "release" });
  });
});
