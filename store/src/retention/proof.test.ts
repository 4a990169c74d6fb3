import assert from "node:assert/strict";
import { PeerRole } from "@rhea/proto";
import type { RegionDescriptor } from "../format/descriptor.js";
import { heldMembership, isHeldBySuccessors, removalOf, type RegionsByStore } from "./proof.js";

/** Region 10 (or another) with a voter on each store; the peer's id is ten times its store's. */
function region(
  confVer: number,
  stores: readonly number[],
  more: Partial<RegionDescriptor> & { version?: number } = {},
) {
  const { version = 1, ...fields } = more;
  const peers = stores.map((storeId) => ({ peerId: storeId * 10, storeId, role: PeerRole.VOTER }));
  return { regionId: 10, start: "", end: "", epoch: { confVer, version }, peers, ...fields };
}

const say = (answers: Readonly<Record<number, RegionDescriptor[]>>): RegionsByStore =>
  new Map(Object.entries(answers).map(([storeId, regions]) => [Number(storeId), regions]));
const self = { regionId: 10, peerId: 10, confVer: 3 };

describe("a removal", () => {
  const after = region(4, [2, 3, 4]);
  const before = region(3, [1, 2, 3]);
  const cases: [string, RegionsByStore, string][] = [
    ["is proven by a majority of the later members", say({ 2: [after], 3: [after] }), "removed"],
    ["is not proven by one of them, whoever is silent", say({ 2: [after] }), "unknown"],
    [
      "is not proven yet when one of two knows it: a quorum has the peer still",
      say({ 2: [after], 3: [before] }),
      "member",
    ],
    ["is not proven by stores without the region", say({ 2: [], 3: [], 4: [] }), "unknown"],
    ["is contradicted by a quorum that has the peer", say({ 2: [before], 3: [before] }), "member"],
    [
      "is not proven by members older than what the peer itself has applied",
      say({ 2: [region(2, [2, 3])], 3: [region(2, [2, 3])] }),
      "unknown",
    ],
    ["is proven by the one member that is left", say({ 4: [region(9, [4])] }), "removed"],
    ["is not proven by a store that names others", say({ 9: [after], 8: [after] }), "unknown"],
  ];
  for (const [name, holdings, membership] of cases) {
    it(name, () => {
      assert.equal(removalOf(self, holdings).kind, membership);
    });
  }

  it("takes both majorities while members change jointly", () => {
    const roles = [
      PeerRole.DEMOTING_VOTER,
      PeerRole.DEMOTING_VOTER,
      PeerRole.VOTER,
      PeerRole.INCOMING_VOTER,
      PeerRole.INCOMING_VOTER,
    ];
    const peers = roles.map((role, i) => ({ peerId: i + 1, storeId: i + 1, role }));
    const joint = { ...region(5, []), peers };
    assert.equal(heldMembership(10, say({ 3: [joint], 4: [joint], 5: [joint] })), undefined);
    assert.equal(heldMembership(10, say({ 2: [joint], 3: [joint], 4: [joint] })), joint);
  });
});

describe("a former region's keys", () => {
  const former = region(3, [1, 2, 3], { start: "b", end: "y", version: 4 });
  const held = (...regions: RegionDescriptor[]) => isHeldBySuccessors(former, say({ 2: regions, 3: regions }));

  it("live on in the region itself", () => {
    assert.equal(held(region(5, [2, 3, 4], { start: "b", end: "y", version: 4 })), true);
    assert.equal(held(region(2, [2, 3, 4], { start: "b", end: "y", version: 4 })), false, "older members");
  });

  it("live on in a region that took them over, once a quorum of it has the merge", () => {
    const target = { regionId: 11, start: "y", end: "", version: 4 };
    const [before, after] = [region(3, [2, 3, 4], target), region(3, [2, 3, 4], { ...target, start: "b", version: 5 })];
    assert.equal(held(after), true);
    assert.equal(isHeldBySuccessors(former, say({ 2: [after], 3: [before] })), false);
  });

  it("live on in it and in all that split off, not in a part of them", () => {
    const left = region(5, [2, 3, 4], { start: "b", end: "f", version: 6 });
    const middle = region(5, [2, 3, 4], { regionId: 11, start: "f", end: "m", version: 6 });
    const right = region(5, [2, 3, 4], { regionId: 12, start: "m", end: "y", version: 5 });
    assert.equal(held(left, middle, right), true);
    assert.equal(held(left, right), false);
  });

  it("do not live on in what only one member has still: it lags behind a split, and nobody has the other part", () => {
    const lagging = region(5, [2, 3, 4], { start: "b", end: "y", version: 4 });
    for (const confVer of [5, 6]) {
      const left = region(confVer, [2, 3, 4], { start: "b", end: "f", version: 5 });
      assert.equal(isHeldBySuccessors(former, say({ 2: [lagging], 3: [left] })), false, String(confVer));
    }
  });

  it("are not proven to live on by members that were set by force: they may lack what the old ones had acknowledged", () => {
    const reset = (confVer: number) => region(confVer, [2], { start: "b", end: "y", version: 4 });
    const child = { ...reset(1_004), regionId: 11, epoch: { confVer: 1_004, version: 5 } };
    for (const after of [reset(1_003), reset(1_004), child]) {
      assert.equal(isHeldBySuccessors(former, say({ 2: [after] })), false);
    }
    assert.equal(isHeldBySuccessors({ ...former, epoch: { confVer: 1_003, version: 4 } }, say({ 2: [child] })), true);
  });

  it("do not live on in a region that never split off from it", () => {
    assert.equal(held(region(1, [2, 3, 4], { regionId: 99, version: 1 })), false);
  });
});
