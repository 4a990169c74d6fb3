import assert from "node:assert/strict";
import { PeerRole } from "@rhea/proto";
import { END, nextResets, planResets, type Replica, type PlanInput } from "./plan.js";

function replica(regionId: number, storeId: number, fields: Partial<Replica> = {}, stores = [1, 2, 3]): Replica {
  const peers = stores.map((id) => ({ peerId: 10 * regionId + id, storeId: id, role: PeerRole.VOTER }));
  return {
    regionId,
    storeId,
    peerId: 10 * regionId + storeId,
    peers,
    start: "",
    end: END,
    version: 1,
    confVer: 1,
    lastTerm: 6,
    lastIndex: 10,
    revision: 1,
    regionTimeMs: 0,
    mergingWith: 0,
    isFrozen: false,
    hasData: true,
    isBroken: false,
    isApplying: false,
    hasPendingConfChange: false,
    ...fields,
  };
}

function plan(replicas: Replica[], input: Partial<PlanInput> = {}) {
  const survivors = new Set(replicas.map(({ storeId }) => storeId));
  const made = planResets({ replicas, survivors, resetsAll: false, isInProgress: false, ...input });
  const name = ({ regionId, storeId }: Replica): string => `${regionId}@${storeId}`;
  return {
    kept: made.resets.map(({ kept, start, end }) => `${name(kept)} ${start}..${end === END ? "" : end}`),
    next: nextResets(made).map(name),
    discarded: made.discards.map((one) => name(one.replica)),
    gaps: made.gaps,
  };
}

describe("the plan of a forced recovery", () => {
  const FIVE = [1, 2, 3, 4, 5];

  it("leaves a region with a quorum alone, unless disks may be stale", () => {
    const replicas = [replica(7, 1), replica(7, 2, { lastIndex: 11 })];
    assert.deepEqual(plan(replicas), { kept: [], next: [], discarded: [], gaps: [] });
    assert.deepEqual(plan(replicas, { resetsAll: true }).kept, ["7@2 .."]);
  });

  it("prefers a later term to a longer log, and discards the other survivor", () => {
    const { kept, discarded } = plan([replica(7, 1, { lastIndex: 99 }, FIVE), replica(7, 2, { lastTerm: 7 }, FIVE)]);
    assert.deepEqual([kept, discarded], [["7@2 .."], ["7@1"]]);
  });

  it("neither counts nor keeps a damaged replica", () => {
    assert.deepEqual(plan([replica(7, 1, { isBroken: true, lastIndex: 99 }), replica(7, 2)]).kept, ["7@2 .."]);
  });

  it("ignores the term of an old copy that elected itself", () => {
    const replicas = [replica(7, 1, { lastTerm: 9 }, [1]), replica(7, 2, { confVer: 5 })];
    assert.deepEqual(plan(replicas, { resetsAll: true }).kept, ["7@2 .."]);
  });

  it("resets a region whose unapplied membership change may cost the quorum", () => {
    const replicas = [replica(7, 1), replica(7, 2, { lastIndex: 11, hasPendingConfChange: true })];
    assert.deepEqual(plan(replicas).kept, ["7@2 .."]);
  });

  it("resets a region with a member that knows only lost voters", () => {
    const replicas = [replica(7, 1), replica(7, 4, { lastIndex: 20, confVer: 4 }, [1, 2, 4])];
    assert.deepEqual(plan(replicas).kept, ["7@4 .."]);
  });

  it("resets a merge's target before its source", () => {
    const source = replica(7, 1, { end: "m", mergingWith: 8, isFrozen: true });
    assert.deepEqual(plan([source, replica(8, 1, { start: "m", mergingWith: 7 })]).next, ["8@1"]);
  });

  it("discards a source whose merge was committed elsewhere", () => {
    const source = replica(7, 1, { end: "m", mergingWith: 8, isFrozen: true }, FIVE);
    const { kept, discarded } = plan([source, replica(8, 2, { version: 2 }, FIVE)]);
    assert.deepEqual([kept, discarded], [["8@2 .."], ["7@1"]]);
  });

  it("trims a replica that missed a split whose child survives", () => {
    const child = replica(8, 4, { start: "m", version: 2 }, [2, 3, 4]);
    assert.deepEqual(plan([replica(7, 1), child]).kept, ["7@1 ..m", "8@4 m.."]);
  });

  it("reports keys that only an empty replica claims", () => {
    const replicas = [replica(7, 1, { end: "m" }), replica(8, 1, { start: "m", hasData: false })];
    assert.deepEqual(plan(replicas).gaps, [{ start: "m", end: END }]);
  });

  it("finishes a region that an interrupted run has reset, without resetting it again", () => {
    const replicas = [replica(7, 1, { lastTerm: 2 ** 40, confVer: 1_001 }, [1]), replica(7, 2, { lastIndex: 99 })];
    assert.deepEqual(plan(replicas, { isInProgress: true }), {
      kept: ["7@1 .."],
      next: [],
      discarded: ["7@2"],
      gaps: [],
    });
  });

  it("does not count a voter without a replica, unless its store has yet to apply the split", () => {
    assert.deepEqual(plan([replica(7, 1)], { survivors: new Set([1, 2]) }).kept, ["7@1 .."]);
    const halves = [replica(7, 1, { end: "m", version: 2 }), replica(8, 1, { start: "m", version: 2 })];
    assert.deepEqual(plan([...halves, replica(7, 2)]).kept, []);
  });
});
